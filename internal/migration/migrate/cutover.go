package migrate

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/replication/binlogserver"
)

// Waiting has the callbacks that report what a cut-over waits for.
type Waiting struct {
	ForComparison func(*api.FollowCompared)
	// ForOperator is called if api.FollowFinish.AwaitReadOnly is set, whenever what the operator
	// must do to stop the source's writes has changed.
	ForOperator func(*api.Error)
}

// Finish cuts over to the cluster, and then removes the import's bookkeeping, such as the schema
// phxsql_import. If the cluster is not replicating, Finish only removes the bookkeeping. In that
// case, it fails unless the latest import has had its cut-over or req.Force is set.
func Finish(ctx context.Context, c *api.Client, req api.FollowFinish, onWait Waiting) (res api.FollowResult, err error) {
	st, err := api.GetFollowStatus.Call(ctx, c)
	if err != nil {
		return res, err
	}
	if err := judgeFinish(st, nil, req.Force); err != nil {
		return res, err
	}
	if st.State != api.FollowNone {
		req.By = c.By
		if res, err = finishWhenReady(ctx, c, req, onWait); err != nil {
			return res, err
		}
	}
	if st.State == api.FollowNone {
		if err := refuseConcurrent(ctx, c); err != nil {
			return res, err
		}
	}
	return res, withTarget(ctx, c, func(to *importer.Cluster) error {
		if st.State == api.FollowNone && !req.Force {
			r, err := to.ReadRecord(ctx)
			if err != nil {
				return err
			}
			if err := judgeFinish(st, r, req.Force); err != nil {
				return err
			}
		}
		return importer.Forget(ctx, to)
	})
}

// forgetCompleted removes the record of an import that has had its cut-over. The record remains if
// 'phxsql import finish' is interrupted, and would let a later command replace or drop live data.
func forgetCompleted(ctx context.Context, c *api.Client, to *importer.Cluster) error {
	r, err := to.ReadRecord(ctx)
	if err != nil || r == nil {
		return err
	}
	st, err := api.GetFollowStatus.Call(ctx, c)
	if err != nil || !hadCutover(r, st.Ended) {
		return err
	}
	return importer.Forget(ctx, to)
}

// finishWhenReady requests the cut-over, and repeats the request while rows are still being compared
// or the operator has yet to stop the source's writes. No delay between the requests is needed,
// because each refusal takes at least a second.
func finishWhenReady(ctx context.Context, f *api.Client, req api.FollowFinish, onWait Waiting) (api.FollowResult, error) {
	for rows, lastProgress := int64(0), time.Now(); ; {
		res, err := api.FinishFollow.Call(ctx, f, req)
		if refused, ok := errors.AsType[*api.Error](err); ok && refused.Name == problem.SourceWritable {
			if refused.Reason != req.Asked {
				onWait.ForOperator(refused)
			}
			req.Asked, lastProgress = refused.Reason, time.Now()
			continue
		}
		if !repeatsFinish(err, time.Since(lastProgress)) {
			return res, err
		}
		if st, err := api.GetFollowStatus.Call(ctx, f); err == nil && st.Compared != nil {
			if st.Compared.Rows != rows { // the count drops when the comparison begins again
				rows, lastProgress = st.Compared.Rows, time.Now()
			}
			onWait.ForComparison(st.Compared)
		}
	}
}

// Aborted is the result of Abort.
type Aborted struct {
	Source  string `json:"source,omitempty"` // empty if the cluster was not replicating
	Removed int    `json:"removed"`          // the number of objects that were dropped
}

// Abort stops replication. If remove is true, it also drops everything that the import has created.
// An error that does not prevent the abort is passed to the callback.
func Abort(ctx context.Context, c *api.Client, req api.FollowAbort, remove bool, warn func(error)) (done Aborted, err error) {
	st, err := api.GetFollowStatus.Call(ctx, c)
	if err != nil {
		return done, err
	}
	if st.State != api.FollowNone {
		done.Source, req.By = st.Source, c.By
		if st, err = api.AbortFollow.Call(ctx, c, req); err != nil {
			return done, err
		}
		if err := abortError(st); err != nil {
			return done, err
		}
		if err := withTarget(ctx, c, func(to *importer.Cluster) error { return importer.Adopt(ctx, to) }); err != nil {
			warn(fmt.Errorf("objects that replication has created were not recorded; drop them before the next import: %w", err))
		}
	}
	if remove {
		if err := refuseConcurrent(ctx, c); err != nil {
			return done, err
		}
		err = withTarget(ctx, c, func(to *importer.Cluster) (err error) {
			if err := forgetCompleted(ctx, c, to); err != nil {
				return err
			}
			done.Removed, err = importer.Remove(ctx, to)
			return err
		})
	}
	return done, err
}

// Reverse makes a former primary cluster replicate from the cluster that has replaced it. The last
// argument is the GTID set that the new primary cluster had at the cut-over. If it is empty,
// Reverse asks the new primary cluster for that set.
func Reverse(ctx context.Context, c *api.Client, source Source, gtids string) (st api.FollowStatus, err error) {
	if gtids == "" {
		if gtids, err = cutoverGTIDs(ctx, source.Config); err != nil {
			return st, err
		}
	}
	return source.startReplication(ctx, c, importer.Position{GTIDs: gtids}, api.FollowStart{Back: true})
}

// cutoverGTIDs asks a new primary cluster for the GTID set that it had at its cut-over.
func cutoverGTIDs(ctx context.Context, source *mysql.Config) (string, error) {
	other, err := importer.OpenSource(ctx, source)
	if err != nil {
		return "", err
	}
	defer other.Close() //nolint:errcheck // the connection was only used for reading
	set, err := other.Value(ctx, binlogserver.CutoverQuery)
	switch {
	case err != nil:
		return "", hint.Add(fmt.Errorf("ask %s when it took over: %w", source.Addr, err),
			"if it is not reachable, pass --gtid as 'phxsql import status' prints them there")
	case set == "":
		return "", hint.Add(errors.New(source.Addr+" has not taken over from another cluster"), "run 'phxsql import finish' there first")
	}
	return set, nil
}
