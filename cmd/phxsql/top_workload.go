package main

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
)

// renderWorkload prints whether statements finish on each member, and how busy its machine is.
func renderWorkload(w io.Writer, list []memberResources) {
	fmt.Fprintln(w, "MEMBER\tMACHINE LOAD\tCPU PRESSURE\tLATENCY P95\tOLDEST TRX\tHISTORY LIST\tERRORS IN THE LAST MINUTE")
	for _, m := range list {
		var load, pressure, latency, oldest, history string
		if m.MachineLoad != nil && m.MachineCPUs != nil {
			load = fmt.Sprintf("%.1f on %.0f CPUs", *m.MachineLoad, *m.MachineCPUs)
		}
		if m.CPUPressure != nil {
			pressure = fmt.Sprintf("%.0f%%", 100**m.CPUPressure)
		}
		if m.Statements != nil && m.Statements.LatencyMS > 0 {
			latency = time.Duration(m.Statements.LatencyMS * float64(time.Millisecond)).Round(10 * time.Microsecond).String()
		}
		if m.Sessions != nil {
			history = fmt.Sprint(m.Sessions.HistoryLength)
			if age := m.Sessions.OldestTransaction; age != nil {
				oldest = shortTime(time.Duration(*age) * time.Second)
			}
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", orDash(tableCell(m.Name)),
			orDash(load), orDash(pressure), orDash(latency), orDash(oldest), orDash(history), orDash(errorCounts(m.Errors)))
	}
	fmt.Fprintln(w)
}

func errorCounts(list []api.ErrorCount) string {
	var parts []string
	for _, e := range list {
		if e.Code == 0 {
			parts = append(parts, fmt.Sprintf("others: %d", e.Count))
		} else {
			parts = append(parts, fmt.Sprintf("error %d: %d", e.Code, e.Count))
		}
	}
	return strings.Join(parts, ", ")
}

// renderDeadlock prints the latest deadlock, unless it occurred before the given time.
func renderDeadlock(w io.Writer, d *api.Deadlock, since time.Time) {
	if d == nil || d.Time.Before(since) {
		return
	}
	fmt.Fprintf(w, "\nLast deadlock, at %s\nSESSION\tOUTCOME\tSTATEMENT\n", d.Time.Local().Format(time.DateTime))
	for _, t := range d.Transactions {
		outcome := "continued"
		if t.RolledBack {
			outcome = "rolled back"
		}
		fmt.Fprintf(w, "%d:%d\t%s\t%s\n", d.Member, t.Connection, outcome, statementCell(string(t.Statement)))
	}
}
