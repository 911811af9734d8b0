package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

func checkConsistencyCommand(io stdio) *cobra.Command {
	var t target
	var output format
	var accept []string
	cmd := &cobra.Command{
		Use:   "check-consistency",
		Short: "Check that rows and accounts are equal on all members",
		Long: `Compare the rows, indexes, definitions, accounts and grants of all members now. The exit code is
4 if anything differs or was left out.`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return t.use(func(c *api.Client) error {
				ctx, stop := context.WithCancel(cmd.Context())
				var watcher sync.WaitGroup
				if output != formatJSON {
					watcher.Go(func() { showAuditProgress(ctx, c, io) })
				}
				began := time.Now()
				res, err := api.RunAudit.Call(ctx, c, api.AuditRequest{AcceptMaster: accept})
				stop()
				watcher.Wait()
				if err != nil && cmd.Context().Err() == nil && time.Since(began) > auditResumable {
					return hint.Add(err, api.AuditResumesHint)
				}
				if err != nil {
					return err
				}
				err = output.print(io.out, res, func() { renderAudit(io.out, res) })
				if err == nil && (len(res.Diverged)+len(res.Advice)+len(res.Skipped) > 0 || res.Incomplete) {
					return &exitError{exitUnhealthy}
				}
				return err
			})
		},
	}
	t.flags(cmd)
	outputFlag(cmd, &output)
	cmd.Flags().StringArrayVar(&accept, "trust-master", nil,
		"repair the followers in this `schema.table` even if they agree against the master; * for all tables (repeatable)")
	return cmd
}

func renderAudit(w io.Writer, res api.AuditResult) {
	fmt.Fprintf(w, "compared %d rows of %d tables on members %s in %v: %s\n", res.Rows, res.Tables,
		strings.ReplaceAll(strings.Trim(fmt.Sprint(res.Nodes), "[]"), " ", ", "), time.Duration(res.Took).Round(time.Millisecond), auditVerdict(res))
	for _, s := range res.Skipped {
		fmt.Fprintf(w, "not compared: %s\n", singleLine(s))
	}
	for _, s := range res.Advice {
		fmt.Fprintf(w, "warning: %s\n  hint: %s\n", s, api.AdviceHintFor(s))
	}
	for _, d := range res.Diverged {
		fmt.Fprintf(w, "node %d differed from the master in %s: %s; %s\n", d.Node, strings.Join(d.Tables, ", "), d.Where, d.Outcome())
	}
	if slices.ContainsFunc(res.Diverged, func(d api.AuditDivergence) bool { return d.Repaired > 0 || d.Failed != "" }) {
		fmt.Fprintf(w, "  hint: %s\n", api.RepairHint)
	}
}

func auditVerdict(res api.AuditResult) string {
	switch {
	case len(res.Diverged) > 0:
		return "differences were found"
	case len(res.Skipped) > 0 || res.Incomplete:
		return "no difference was found, but the check is incomplete"
	case len(res.Advice) > 0:
		return "see the warnings"
	}
	return "all are equal"
}

const (
	auditProgressEvery = 5 * time.Second
	// auditResumable is how long a consistency check must have run before it is assumed to have
	// stored a checkpoint. If a check fails after that time, 'phxsql check-consistency' tells the user that
	// the master will resume the check.
	auditResumable = 15 * time.Second
)

// showAuditProgress prints the progress of the running check to standard error until ctx ends.
func showAuditProgress(ctx context.Context, c *api.Client, io stdio) {
	for retry.Sleep(ctx, auditProgressEvery) == nil {
		status, err := c.Status(ctx)
		if err != nil {
			continue // ignore the error; the request that runs the check reports a lost connection
		}
		for _, m := range status.Members {
			if m.Alive && m.Audit != nil {
				fmt.Fprintln(io.err, auditProgressText(*m.Audit))
			}
		}
	}
}

func auditProgressText(p api.AuditProgress) string {
	return fmt.Sprintf("comparing %s: %s", singleLine(p.Table), comparedText(p))
}

// comparedText describes how many rows a consistency check has compared, such as "10 of about 50
// rows". It omits the estimated total if the estimate is missing or has already been reached.
func comparedText(p api.AuditProgress) string {
	text := fmt.Sprintf("%d rows", p.Rows)
	if p.RowsTotal > p.Rows {
		text = fmt.Sprintf("%d of about %d rows", p.Rows, p.RowsTotal)
	}
	if p.TablesTotal > 0 {
		text += fmt.Sprintf(", %d of %d tables", p.Tables, p.TablesTotal)
	}
	return text + timeLeft(api.RebuildProgress{Remaining: p.Remaining})
}
