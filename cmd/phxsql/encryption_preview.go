package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/display"
)

func renderEncryptionPreview(w io.Writer, p api.EncryptionPreview) {
	if p.TableCount == 0 {
		fmt.Fprintln(w, "no table needs a conversion")
	} else {
		renderPreviewTables(w, p)
		renderPreviewSpace(w, p)
	}
	if len(p.Losses) > 0 {
		fmt.Fprintln(w, "\nwhat would stop working:")
	}
	for _, l := range p.Losses {
		fmt.Fprintf(w, "  %s: %s\n", singleLine(l.Object), singleLine(l.Reason))
	}
	if len(p.Readers) > 0 {
		fmt.Fprintf(w, "\nreaders of the binary log: %s\n", singleLine(display.List(p.Readers, plainTablesShown)))
		fmt.Fprintln(w, "  Each receives an ALTER TABLE for every table, and a replica copies that table too.")
		fmt.Fprintln(w, "  A MySQL replica without a keyring stops, as does a standby cluster without keys. The source of a failback continues.")
	}
	if len(p.Incomplete) > 0 {
		fmt.Fprintf(w, "\nnot examined: %s\n", singleLine(strings.Join(p.Incomplete, "; ")))
	}
}

// renderPreviewTables lists the largest tables, and all that can be refused.
func renderPreviewTables(w io.Writer, p api.EncryptionPreview) {
	fmt.Fprintf(w, "to be copied: %s with %s; writes to each table wait during its copy\n", display.Count(p.TableCount, "table"), display.Size(p.Bytes))
	fmt.Fprint(w, "if a transaction keeps a table open at the end of its copy, reads wait too, for up to 10s\n\n")
	t := newTable(w)
	fmt.Fprintln(t, "TABLE\tSIZE\tNOTE")
	shown := 0
	for i, table := range p.Tables {
		if i < plainTablesShown || table.Obstacle != "" || table.Computed {
			shown++
			fmt.Fprintf(t, "%s\t%s\t%s\n", qualified(table.TableName), display.Size(table.Bytes), previewNote(table))
		}
	}
	_ = t.Flush() // like the other lines, whose errors are not checked
	if shown < p.TableCount {
		fmt.Fprintf(w, "and %s, which -o json lists\n", display.Count(p.TableCount-shown, "smaller table"))
	}
}

func previewNote(t api.PreviewTable) string {
	switch {
	case t.Obstacle != "":
		return "refused: " + t.Obstacle
	case t.Computed:
		return "refused if a computed value would change"
	}
	return "-"
}

func renderPreviewSpace(w io.Writer, p api.EncryptionPreview) {
	var members []string
	for _, m := range p.Space {
		available := "unknown"
		if m.Available != nil {
			available = display.Size(*m.Available)
		}
		members = append(members, m.Name+" "+available)
	}
	fmt.Fprintf(w, "\nspace: each member needs %s for the largest copy; available: %s\n", display.Size(p.Tables[0].Bytes), strings.Join(members, ", "))
}
