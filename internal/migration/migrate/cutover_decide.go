package migrate

import (
	"errors"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// This file holds the decisions of Finish and Abort. It is free of I/O, clocks and goroutines.

// compareStallTimeout is how long the cut-over waits for a comparison that makes no progress.
const compareStallTimeout = 2 * time.Minute

// judgeFinish refuses to finish if there is no replication to cut over from, and the latest import
// has not had its cut-over. The record of that import is nil if there is none, or if it has not been
// read yet.
func judgeFinish(st api.FollowStatus, r *importer.Record, force bool) error {
	switch {
	case force || st.State != api.FollowNone:
		return nil
	case st.Ended == nil:
		return errNoCutover("one")
	case r != nil && !hadCutover(r, st.Ended):
		return errNoCutover(r.Address + " since the last import began")
	}
	return nil
}

// hadCutover reports whether the cluster's latest cut-over, which may be nil, belongs to the
// recorded import.
func hadCutover(r *importer.Record, latest *api.FollowResult) bool {
	return latest != nil && !r.PriorCutover.Equal(latest.At)
}

func errNoCutover(source string) error {
	return hint.Add(errors.New("the cluster is not replicating from a source server, and has not taken over from "+source),
		"run 'phxsql import' until it succeeds; or keep an incomplete copy, and remove the import's bookkeeping: --accept data_loss")
}

// repeatsFinish reports whether a request for the cut-over is repeated after the given result. The
// last argument is the time since the comparison of rows last made progress.
func repeatsFinish(err error, stalled time.Duration) bool {
	refused, ok := errors.AsType[*api.Error](err)
	return ok && refused.Name == api.NotCompared && stalled <= compareStallTimeout
}

// abortError returns an error if the status after an abort has a problem that the operator must
// correct.
func abortError(st api.FollowStatus) error {
	if st.Problem == nil {
		return nil
	}
	return hint.Add(fmt.Errorf("the import is aborted, but %s", st.Problem.Reason), st.Problem.Hint)
}
