package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

type topOptions struct {
	target
	watchOptions
	last   time.Duration
	limit  int
	system bool
	schema string
}

// topResult is what 'phxsql top -o json' prints.
type topResult struct {
	Top      api.TopSQL         `json:"top"`
	Sessions api.ActiveSessions `json:"sessions"`
	Members  []memberResources  `json:"members"`
}

func topCommand(std stdio) *cobra.Command {
	var o topOptions
	cmd := &cobra.Command{
		Use:   "top [DIGEST]",
		Short: "Show the top SQL statements, active sessions and lock waits on all members",
		Long: `Show the statements that took the most time on all members, and the sessions that block others,
wait for a lock, run a statement or have an open transaction. Statements count when they end;
those that have been running for two seconds or more are listed first.
'phxsql session end' ends a session. The first lines show each member's use of CPU, memory, disk
and buffer pool in the last seconds, the load of its whole machine, and the latency and errors of
its clients' statements; "-" means unknown. The last lines show the period's latest deadlock.

With a digest, or at least its first four digits, show that statement's trend, latency percentiles,
a sample and its plan. The sample is explained, but never executed.`,
		Example: `  phxsql top --watch
  phxsql top --last 6h --limit 30
  phxsql top 3f9c01ab --last 1h`,
		Args: checkArgs(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if o.limit < 1 || o.limit > 100 || o.last <= 0 || o.last > api.HistoryLength {
				return hint.Usage(fmt.Sprintf("--limit is %d and --last is %v", o.limit, o.last), "use a limit from 1 to 100, and a period of up to 24h")
			}
			if len(args) == 0 && o.schema != "" {
				return hint.Usage("--database needs a digest", "use 'phxsql top DIGEST --database NAME'")
			}
			return o.use(func(c *api.Client) error {
				if len(args) > 0 {
					return o.show(cmd.Context(), std.out, func(w io.Writer) error { return showStatement(cmd.Context(), c, o, args[0], w) })
				}
				return o.show(cmd.Context(), std.out, func(w io.Writer) error { return showTop(cmd.Context(), c, o, w) })
			})
		},
	}
	o.target.flags(cmd)
	o.watchOptions.flags(cmd, 2*time.Second)
	cmd.Flags().DurationVar(&o.last, "last", 5*time.Minute, "period of the statement statistics, up to 24h")
	cmd.Flags().IntVar(&o.limit, "limit", 10, "number of statements, and of sessions")
	cmd.Flags().BoolVar(&o.system, "system", false, "include statements that only monitor, configure or replicate the servers")
	cmd.Flags().StringVar(&o.schema, "database", "", "default database of the statement, if it has run in several")
	return cmd
}

func showTop(ctx context.Context, c *api.Client, o topOptions, w io.Writer) (err error) {
	st, err := c.Status(ctx)
	if err != nil {
		return err
	}
	res := topResult{Members: resourcesOf(st)}
	if res.Top, err = api.GetTopSQL.Call(ctx, c, api.RangeQuery{Last: new(o.last)}); err != nil {
		return err
	}
	if res.Sessions, err = api.ListActiveSessions.Call(ctx, c, api.SessionQuery{Limit: api.MaxActiveSessions}); err != nil {
		return err
	}
	running := runningStatements(res.Sessions.Sessions)
	res.Sessions.Sessions = res.Sessions.Sessions[:min(len(res.Sessions.Sessions), o.limit)]
	list := slices.DeleteFunc(res.Top.Statements, func(s api.StatementStats) bool { return s.System && !o.system })
	var total float64
	for _, s := range list {
		total += s.Seconds
	}
	res.Top.Statements = list[:min(len(list), o.limit)]
	res.Top.MasterReads = res.Top.MasterReads[:min(len(res.Top.MasterReads), o.limit)]
	if o.output == formatJSON {
		return printJSON(w, res)
	}
	t := newTable(w)
	renderResources(t, res.Members)
	renderWorkload(t, res.Members)
	renderRunning(t, running[:min(len(running), o.limit)])
	fmt.Fprintf(t, "Top SQL since %s\n", res.Top.From.Local().Format(time.DateTime))
	renderTopSQL(t, res.Top.Statements, total)
	renderMasterReads(t, res.Top.MasterReads, st.MasterReads)
	fmt.Fprintf(t, "\nSessions: %d connected, %d running, %d waiting for a lock\n", res.Sessions.Total, res.Sessions.Running, res.Sessions.Waiting)
	renderActiveSessions(t, res.Sessions.Sessions)
	renderDeadlock(t, res.Sessions.Deadlock, res.Top.From)
	renderIncomplete(t, slices.Compact(slices.Sorted(slices.Values(slices.Concat(res.Top.Incomplete, res.Sessions.Incomplete)))))
	return t.Flush()
}

func renderTopSQL(w io.Writer, list []api.StatementStats, total float64) {
	fmt.Fprintln(w, "DIGEST\tTIME\tSHARE\tCOUNT\tMEAN\tROWS EXAMINED\tERRORS\tDATABASE\tSTATEMENT")
	for _, s := range list {
		text, took := statementCell(s.Summary, s.Text), time.Duration(s.Seconds*float64(time.Second))
		if s.Digest == "" {
			text = "(other statements)"
		}
		fmt.Fprintf(w, "%.8s\t%v\t%.0f%%\t%d\t%v\t%d\t%d\t%s\t%s\n", orDash(s.Digest),
			took.Round(time.Millisecond), 100*s.Seconds/max(total, 1e-9), s.Executions,
			(took / time.Duration(max(s.Executions, 1))).Round(10*time.Microsecond), s.RowsExamined, s.Errors, orDash(tableCell(s.Schema)), text)
	}
}

func renderActiveSessions(w io.Writer, list []api.ActiveSession) {
	header := "SESSION\tUSER\tTIME\tSTATE\tDIGEST\tSTATEMENT\n"
	for _, s := range list {
		state := sessionState(s)
		if state == "" {
			continue
		}
		fmt.Fprintf(w, "%s%s\t%s\t%s\t%s\t%.8s\t%s\n", header, s.Name(), orDash(tableCell(s.User)),
			shortTime(time.Duration(s.Seconds)*time.Second), singleLine(state)+onFollower(s.Session), orDash(s.Digest), activeStatement(s))
		header = ""
	}
}

// activeStatement returns the statement of a session, with its values if they are known.
func activeStatement(s api.ActiveSession) string {
	return statementCell(string(s.Summary), s.NormalizedSummary, string(s.Statement), s.Normalized)
}

// sessionState describes a session's activity. It returns "" if the session is idle, has no open
// transaction and blocks no other session.
func sessionState(s api.ActiveSession) string {
	var facts []string
	if s.Blocks > 0 {
		facts = append(facts, fmt.Sprintf("blocks %d", s.Blocks))
	}
	switch {
	case s.Lock != "":
		fact := strings.TrimSuffix("waits for a "+s.Lock+" lock on "+s.Object, " on ")
		for i, id := range s.BlockedBy {
			if i == 0 {
				fact += " behind"
			}
			name := api.Session{Server: s.Server, ID: id}.Name()
			if i < len(s.Blockers) {
				name = s.Blockers[i]
			}
			fact += " " + name
		}
		facts = append(facts, fact)
	case s.Progress != nil:
		facts = append(facts, fmt.Sprintf("%d%% done", int(*s.Progress*100)))
	case s.Command != "Sleep":
		facts = append(facts, orDash(s.State))
	case s.Transaction != nil:
		facts = append(facts, "idle in a transaction for "+shortTime(time.Duration(*s.Transaction)*time.Second))
	}
	return strings.Join(facts, ", ")
}
