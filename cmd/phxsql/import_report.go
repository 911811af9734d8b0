package main

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/migration/migrate"
	"github.com/phxsql/phxsql/internal/platform/display"
)

// renderReport prints the findings of the pre-migration check in full.
func renderReport(w io.Writer, r importer.Report) {
	server := "MySQL " + r.Version
	if strings.Contains(r.Version, "MariaDB") {
		server = r.Version
	}
	if r.Service != "" {
		server += " on " + string(r.Service)
	}
	fmt.Fprintf(w, "%s: %s, %s, %s, about %s, %s\n", r.Address, singleLine(server),
		display.Count(r.Schemas, "schema"), display.Count(r.Tables, "table"), display.Count(r.Rows, "row"), display.Size(r.Bytes))
	for _, f := range r.Findings {
		fmt.Fprintf(w, "%s: %s: %s\n", f.Severity, f.Name, singleLine(f.What))
		for _, o := range f.Objects {
			fmt.Fprintf(w, "    %s\n", singleLine(o))
		}
		if f.Do != "" {
			fmt.Fprintf(w, "    hint: %s\n", singleLine(f.Do))
		}
	}
	if len(r.Findings) == 0 {
		fmt.Fprintln(w, "no findings")
	}
	if r.Series != "" {
		fmt.Fprintf(w, "recommended MySQL series for the cluster: %s\n", r.Series)
	}
}

func renderCopied(w io.Writer, done *migrate.Result) {
	fmt.Fprintf(w, "copied: %d tables, %d rows, in %s", done.Tables, done.Rows, shortTime(time.Duration(done.Seconds)))
	if done.Same > 0 {
		fmt.Fprintf(w, "; %d rows were already there", done.Same)
	}
	fmt.Fprintf(w, "; writers on the source server were paused for %v\n", done.WritePause.Round(time.Millisecond))
	if len(done.Locked) > 0 {
		fmt.Fprintf(w, "accounts that need a password before the cut-over ('phxsql account reset NAME --password-stdin'): %s\n",
			singleLine(strings.Join(done.Locked, ", ")))
	}
	for _, l := range done.LeftOut {
		fmt.Fprintf(w, "left out: %s\n", singleLine(l))
	}
}

func importProgressLine(p importer.Progress, elapsed time.Duration) string {
	left := ""
	if p.Rows > 0 && p.Rows < p.About {
		left = ", about " + shortTime(time.Duration(float64(elapsed)*float64(p.About-p.Rows)/float64(p.Rows))) + " left"
	}
	rate := int64(float64(p.Bytes) / elapsed.Seconds())
	return fmt.Sprintf("rows: %d of about %d, %s written, %s/s%s", p.Rows, p.About, display.Size(p.Bytes), display.Size(rate), left)
}

func renderReplicating(w io.Writer, st api.FollowStatus) {
	fmt.Fprintf(w, "the cluster is replicating from %s\n", st.Source)
}
