package health

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// waitingCommits is a fake master that always reports a session that is waiting to commit.
type waitingCommits struct{ bytes, queries atomic.Uint64 }

func (*waitingCommits) Serves() bool              { return true }
func (*waitingCommits) PID() int                  { return 0 }
func (w *waitingCommits) Progress() (uint64, int) { return w.bytes.Load(), 0 }

func (w *waitingCommits) Committing(context.Context) (int, error) {
	w.queries.Add(1)
	return 1, nil
}

func TestCommitStallCheckQueriesServerOnlyWhenCommitsStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Checks
		var master waitingCommits
		go c.WatchCommits(t.Context(), &master, slog.New(slog.DiscardHandler))
		for i, step := range []struct{ bytes, queries, stalledRounds uint64 }{{1, 0, 0}, {2, 0, 0}, {2, 1, 1}, {2, 2, 2}, {3, 2, 0}} {
			master.bytes.Store(step.bytes)
			time.Sleep(commitEvery)
			synctest.Wait()
			queries, stalled := master.queries.Load(), time.Duration(c.commits.Load())
			if queries != step.queries || uint64(stalled/commitEvery) != step.stalledRounds {
				t.Errorf("step %d, %+v: %d queries, stalled for %v", i, step, queries, stalled)
			}
		}
	})
}
