package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/migration/importer"
)

func importFinishCommand(io stdio) *cobra.Command {
	var req api.FollowFinish
	cmd := apiCommand(&cobra.Command{
		Use:   "finish",
		Short: "Cut over from the source server to the cluster",
		Long: `Cut over from the source server to the cluster: make the source read-only, apply its last
transaction, and open the cluster for writes. If a step fails, the source becomes writable again and
replication continues. The command can be repeated after an interruption.

If the account may not make the source read-only, do that first: with the read_only parameter of a
hosted service, or with 'phxsql read-only on' for a PhxSQL cluster.

The cut-over first waits for a comparison of all rows, unless one has run since the last table DDL;
--accept not_compared does not wait. It is refused while the import is paused, the replication lag is
high, rows differ, or accounts would be locked out; see 'phxsql import status'.`,
		Args: noArgs,
	}, io.out, func(ctx context.Context, c *api.Client, _ []string) (api.FollowResult, error) {
		var res api.FollowResult
		st, err := c.Following().FollowStatus(ctx)
		if err != nil {
			return res, err
		}
		if st.State != api.FollowNobody {
			req.By = operatorName()
			if res, err = finishWhenCompared(ctx, c.Following(), req, io.err); err != nil {
				return res, err
			}
		}
		return res, withCluster(ctx, c, func(to *importer.Cluster) error { return importer.Forget(ctx, to) })
	}, renderFinished)
	cmd.Flags().BoolVar(&req.Force, "force", false, "cut over even if rows differ or the source is unreachable; transactions that have not arrived are lost")
	cmd.Flags().StringSliceVar(&req.Accept, "accept", nil, "checks to waive, by the names that 'phxsql import status' prints")
	return cmd
}

// compareStallTimeout is how long the cut-over waits for a comparison that makes no progress.
const compareStallTimeout = 2 * time.Minute

// finishWhenCompared repeats the request while the rows are being compared. Each refusal takes seconds.
func finishWhenCompared(ctx context.Context, f api.Following, req api.FollowFinish, progress io.Writer) (api.FollowResult, error) {
	for rows, lastProgress := int64(0), time.Now(); ; {
		res, err := f.FinishFollow(ctx, req)
		if refused, ok := errors.AsType[*api.Error](err); !ok || refused.Name != api.NotCompared || time.Since(lastProgress) > compareStallTimeout {
			return res, err
		}
		if st, err := f.FollowStatus(ctx); err == nil && st.Compared != nil {
			if st.Compared.Rows > rows {
				rows, lastProgress = st.Compared.Rows, time.Now()
			}
			fmt.Fprint(progress, "waiting for the comparison, while the source still accepts writes; ")
			renderCompared(progress, st.Compared)
		}
	}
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
		fmt.Fprintf(w, "to be able to fail back: phxsql failback start --to USER@%s (on a former primary cluster: phxsql import back)\n", res.Source)
	}
	renderNotices(w, res.Notices)
	return nil
}

// aborted is the result of 'import abort'.
type aborted struct {
	Source  string `json:"source,omitempty"`
	Removed int    `json:"removed"`
}

func importAbortCommand(io stdio) *cobra.Command {
	var remove bool
	cmd := apiCommand(&cobra.Command{
		Use:   "abort",
		Short: "Stop replicating and leave the source server unchanged",
		Long: `Stop replicating and leave the source server unchanged. This works in every state: it also ends a
paused import, and cancels a cut-over that is not complete. The copied data stays in the cluster, and
the next import from the same source reuses it. With --remove it is dropped.

Point applications back at the source first: afterward, the cluster's ports lead to its own copy.`,
		Args: noArgs,
	}, io.out, func(ctx context.Context, c *api.Client, _ []string) (aborted, error) {
		var done aborted
		st, err := c.Following().FollowStatus(ctx)
		if err == nil && st.State != api.FollowNobody {
			done.Source = st.Source
			if st, err = c.Following().AbortFollow(ctx, api.FollowAbort{By: operatorName()}); err == nil && st.Problem != nil {
				err = &hintError{fmt.Errorf("the import is aborted, but %s", st.Problem.Reason), st.Problem.Hint}
			}
		}
		if err != nil {
			return done, err
		}
		if done.Source != "" {
			if err := withCluster(ctx, c, func(to *importer.Cluster) error { return importer.Adopt(ctx, to) }); err != nil {
				fmt.Fprintf(io.err, "warning: objects that replication has created were not recorded; drop them before the next import: %v\n", err)
			}
		}
		if !remove {
			return done, nil
		}
		return done, withCluster(ctx, c, func(to *importer.Cluster) (err error) {
			done.Removed, err = importer.Remove(ctx, to)
			return err
		})
	}, renderAborted)
	cmd.Flags().BoolVar(&remove, "remove", false, "drop everything that the import has created in the cluster")
	return cmd
}

func renderAborted(w io.Writer, done aborted) error {
	if done.Source != "" {
		fmt.Fprintf(w, "the cluster has stopped replicating from %s; its ports now serve its own data\n", done.Source)
	}
	if done.Removed > 0 {
		fmt.Fprintf(w, "removed: %d schemas, tables, accounts and other objects\n", done.Removed)
	}
	if done.Source == "" && done.Removed == 0 {
		fmt.Fprintln(w, "there is no import to abort")
	}
	return nil
}
