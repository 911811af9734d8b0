package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

func importStatusCommand(io stdio) *cobra.Command {
	return apiCommand(&cobra.Command{
		Use:   "status",
		Short: "Show the replication lag and problems of an import",
		Long: `Show the replication lag of an import, the result of comparing rows with the source, and the
transaction at which it is paused, if any. The initial copy reports its progress where it runs.`,
		Args: noArgs,
	}, io.out, func(ctx context.Context, c *api.Client, _ []string) (api.FollowStatus, error) {
		return api.GetFollowStatus.Call(ctx, c)
	}, renderImport)
}

func renderImport(w io.Writer, st api.FollowStatus) error {
	if st.State == api.FollowNone {
		fmt.Fprintln(w, "the cluster is not replicating from a source server")
		if e := st.Ended; e != nil {
			fmt.Fprintf(w, "it took over from %s at %s, with the GTID set %s\n", e.Source, e.At.Format(time.RFC3339), e.GTIDs)
			renderNotices(w, e.Notices)
		}
		return nil
	}
	how, lag := "replicating", shortTime(time.Duration(st.Lag))
	if st.Paused != nil {
		how = "paused"
	} else if !st.Connected {
		how, lag = "not connected", "at least "+lag
	}
	fmt.Fprintf(w, "%s %s (MySQL %s): %s\n", st.State, st.Source, orDash(singleLine(st.Version)), how)
	fmt.Fprintf(w, "at %s:%d, %d transactions read, %d to apply, %s behind\n", orDash(singleLine(st.File)),
		st.Position, st.Transactions, st.Unapplied, lag)
	renderSecurity(w, st.Security)
	renderCompared(w, st.Compared)
	if len(st.Skipped) > 0 {
		fmt.Fprintln(w, "transactions that were skipped or changed:")
		for _, s := range st.Skipped {
			fmt.Fprintf(w, "  %s\n", singleLine(string(s)))
		}
	}
	renderNotices(w, st.Notices)
	if st.Paused != nil {
		renderPause(w, st.Paused)
	} else if st.Problem != nil {
		renderNotices(w, []api.Problem{*st.Problem})
	}
	return nil
}

// renderNotices prints the warnings of an import. It removes line breaks and control characters,
// because the text can come from the source server.
func renderNotices(w io.Writer, notices []api.Problem) {
	for _, p := range notices {
		reason, next := hint.Cut(p.Reason)
		renderProblem(w, "import", api.Problem{Name: p.Name, Reason: singleLine(reason), Hint: singleLine(joinHints(next, p))})
	}
}

func renderPause(w io.Writer, p *api.FollowPause) {
	name := p.GTID
	if p.AssignedGTID {
		name += " (numbered by the cluster)"
	}
	fmt.Fprintf(w, "paused at transaction %s, committed on the source at %s\n", name, p.Committed.Local().Format(time.DateTime))
	fmt.Fprintf(w, "  reason: %s\n", singleLine(string(p.Reason)))
	if p.Schema != "" {
		fmt.Fprintf(w, "  default database: %s\n", singleLine(p.Schema))
	}
	if p.Statement != "" {
		fmt.Fprintln(w, "  statement:")
		for line := range strings.Lines(string(p.Statement)) {
			fmt.Fprintf(w, "    %s\n", strings.TrimRight(line, "\r\n"))
		}
	}
	if p.Truncated {
		fmt.Fprintln(w, "  the statement is truncated; the source's binary log has all of it")
	}
	fmt.Fprintln(w, "  to continue:\n    phxsql import retry               after removing the cause, or with --run-first DDL")
	if p.Replaceable {
		fmt.Fprintln(w, "    phxsql import replace STATEMENT   to apply another statement instead")
	}
	fmt.Fprintln(w, "    phxsql import skip                to omit the transaction")
	if p.RowsDiffer {
		fmt.Fprintln(w, "  the table's rows differ from the source's, for example in a stored generated column; to correct them:")
		fmt.Fprintln(w, "    phxsql import abort               and then the same 'phxsql import' again")
	}
}

// renderCompared prints the result of comparing rows with the source.
func renderCompared(w io.Writer, c *api.FollowCompared) {
	if c == nil {
		return
	}
	done := "not all have been compared yet"
	if !c.Done.IsZero() {
		done = "all were compared with the source, most recently at " + c.Done.Local().Format(time.DateTime)
	}
	if c.Rows > 0 {
		done = fmt.Sprintf("%d of about %d compared in this pass; %s", c.Rows, c.RowsTotal, done)
	}
	fmt.Fprintf(w, "rows: %s\n", done)
	if c.Problem != "" {
		fmt.Fprintf(w, "  retrying: %s\n", singleLine(string(c.Problem)))
	}
	for _, d := range c.Differ {
		fmt.Fprintf(w, "  differs: %s\n", singleLine(d))
	}
	for _, s := range c.Skipped {
		fmt.Fprintf(w, "  not compared: %s\n", singleLine(string(s)))
	}
}
