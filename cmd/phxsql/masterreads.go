package main

import (
	"fmt"
	"io"

	"github.com/phxsql/phxsql/internal/admin/api"
)

// reasonsInStatus is the number of reasons for reads on the master that 'phxsql status' shows.
const reasonsInStatus = 3

// renderMasterReadReasons prints why reads of the splitting ports have run on the master.
func renderMasterReadReasons(w io.Writer, reasons []api.MasterReadReason) {
	for _, r := range reasons {
		fmt.Fprintf(w, "  %d on the master: [%s] %s\n    remedy: %s\n", r.Reads, tableCell(r.Reason), orDash(r.Cause), orDash(r.Remedy))
	}
}

// renderMasterReads prints the statements of the splitting ports that the master has run, and the remedies.
func renderMasterReads(w io.Writer, reads []api.MasterRead, reasons []api.MasterReadReason) {
	if len(reads) == 0 {
		return
	}
	fmt.Fprintln(w, "\nReads of the splitting ports that ran on the master in the last minute\nCOUNT\tREASON\tDIGEST\tDATABASE\tSTATEMENT")
	for _, r := range reads {
		fmt.Fprintf(w, "%d\t%s\t%.8s\t%s\t%s\n", r.Reads, tableCell(r.Reason), orDash(r.Digest), orDash(tableCell(r.Schema)),
			statementCell(r.Statement, "(other statements)"))
	}
	renderMasterReadReasons(w, reasons)
}
