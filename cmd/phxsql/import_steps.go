package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/migration/migrate"
)

func importFinishCommand(io stdio) *cobra.Command {
	return cutoverCommand(io, &cobra.Command{
		Use:   "finish",
		Short: "Cut over from the source server to the cluster",
		Long: `Cut over from the source server to the cluster: make the source read-only, apply its last
transaction, and open the cluster for writes. If a step fails, the source becomes writable again and
replication continues. The command can be repeated after an interruption.

If the account may not make the source read-only, as on a hosted service, use --wait, and set the
read_only parameter when the command asks for it. Accounts that read_only does not stop must be locked,
or named in --accept as USER@HOST. For a PhxSQL cluster, first run 'phxsql read-only on' there.

The cut-over first compares all rows, while the source still accepts writes. With --accept
earlier_comparison, and if the source is a cluster, a comparison since the last table DDL counts;
--accept not_compared does not wait at all. A table that is missing, differs or cannot be compared
blocks the cut-over until --accept names it, as DB.TABLE. The cut-over is also refused while the import
is paused, the replication lag is high, or accounts would be locked out; see 'phxsql import status'.`,
		Args: noArgs,
	})
}

// cutoverCommand makes cmd run the cut-over, which 'import finish' and 'standby promote' share.
func cutoverCommand(io stdio, cmd *cobra.Command) *cobra.Command {
	var req api.FollowFinish
	apiCommand(cmd, io.out, func(ctx context.Context, c *api.Client, _ []string) (api.FollowResult, error) {
		if req.Force || slices.Contains(req.Accept, api.NotCompared) {
			fmt.Fprintln(io.err, "warning: this cut-over does not compare the rows with the source")
		}
		return migrate.Finish(ctx, c, req, migrate.Waiting{
			ForComparison: func(compared *api.FollowCompared) {
				fmt.Fprint(io.err, "waiting for the comparison, during which the source may go on writing; ")
				renderCompared(io.err, compared)
			},
			ForOperator: func(refused *api.Error) {
				fmt.Fprintf(io.err, "waiting for you to stop the writes: %s\n    hint: %s\n", singleLine(refused.Reason), singleLine(refused.Hint))
			},
		})
	}, renderFinished)
	cmd.Flags().BoolVar(&req.AwaitReadOnly, "wait", false,
		"if the account may not make the source read-only, ask for that after the comparison, and return when the cut-over is complete")
	accept := acceptFlag(cmd, &req.Force, "data_loss", "cut over even if rows differ or the source is unreachable, and lose the transactions "+
		"that have not arrived; or checks to waive and tables to accept, by the names that a refusal prints")
	accept.others = &req.Accept
	return cmd
}

func renderFinished(w io.Writer, res api.FollowResult) error {
	if res.Source == "" {
		fmt.Fprintln(w, "the cluster is not replicating from a source server; the cleanup of the last import is complete")
		return nil
	}
	fmt.Fprintf(w, "the cluster has taken over from %s; writes paused for %s\n", res.Source, shortTime(time.Duration(res.Pause)))
	if res.Lost != "" {
		fmt.Fprintf(w, "possibly missing: %s\n", res.Lost)
	}
	if res.File != "" {
		fmt.Fprintf(w, "the source can replicate from the cluster, starting at %s:%d\n", res.File, res.Position)
	}
	if res.Lost == "" {
		fmt.Fprintf(w, "to be able to fail back: phxsql import failback start --source USER@%s "+
			"(on a former primary cluster: phxsql standby rejoin; not possible with a hosted service)\n", res.Source)
	}
	fmt.Fprintln(w, "a cut-over does not verify views' queries, expressions, table and index options, partition bounds, AUTO_INCREMENT counters, "+
		"definers, routines' parameters, events' start and end times, or defaults of binary, floating-point and TIMESTAMP columns")
	renderNotices(w, res.Notices)
	return nil
}

func importAbortCommand(io stdio) *cobra.Command {
	var req api.FollowAbort
	var remove bool
	cmd := apiCommand(&cobra.Command{
		Use:   "abort",
		Short: "Stop replicating and leave the source server unchanged",
		Long: `Stop replicating and leave the source server unchanged. This works in every state: it also ends a
paused import, and cancels a cut-over that is not complete. The copied data stays in the cluster, and
the next import from the same source reuses it. With --remove it is dropped.

Point applications back at the source first: afterward, the copied databases are read-only, and the
imported accounts are locked. 'phxsql import finish --accept data_loss' opens the copy as it is.`,
		Args: noArgs,
	}, io.out, func(ctx context.Context, c *api.Client, _ []string) (migrate.Aborted, error) {
		return migrate.Abort(ctx, c, req, remove, func(err error) { fmt.Fprintln(io.err, "warning:", err) })
	}, renderAborted)
	acceptFlag(cmd, &req.Force, "connected_clients", "abort during an upgrade of the cluster, although the copy may then accept writes")
	cmd.Flags().BoolVar(&remove, "remove", false, "drop everything that the import has created in the cluster")
	return cmd
}

func renderAborted(w io.Writer, done migrate.Aborted) error {
	if done.Source != "" {
		fmt.Fprintf(w, "the cluster has stopped replicating from %s; point all applications back at that server\n"+
			"the copy accepts no writes\n", done.Source)
	}
	if done.Removed > 0 {
		fmt.Fprintf(w, "removed: %d schemas, tables, accounts and other objects\n", done.Removed)
	}
	if done.Source == "" && done.Removed == 0 {
		fmt.Fprintln(w, "there is no import to abort")
	}
	return nil
}
