package health

import (
	"context"
	"log/slog"

	"github.com/phxsql/phxsql/internal/platform/proc"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// Commits provides the measurements that detect stalled commits.
type Commits interface {
	// Serves reports whether clients may write on this node.
	Serves() bool
	// Committing returns how many sessions are waiting in their commit.
	Committing(ctx context.Context) (int, error)
	// Progress returns how many bytes of transactions the agent has received from mysqld, and how
	// many entries of the replicated log are still being sent to the other members.
	Progress() (bytes uint64, inFlight int)
	// PID returns the server's process ID.
	PID() int
}

// WatchCommits detects commits that are stalled inside mysqld, until ctx is canceled. Commits count
// as stalled if sessions are waiting to commit and there is no sign of progress. There are three
// signs of progress: mysqld sends transactions to the agent, the agent is replicating a log entry,
// or mysqld writes at least minCommitBytes between two checks, as it does for a large transaction.
func (c *Checks) WatchCommits(ctx context.Context, of Commits, log *slog.Logger) {
	var last commitProgress
	for range retry.Every(ctx, commitEvery) {
		switch stalled, err := last.update(ctx, of); {
		case err != nil: // skip this round, because a separate check detects an unresponsive server
			log.Debug("cannot count pending commits", telemetry.KeyError, err)
		case stalled:
			c.commits.Add(int64(commitEvery))
		default:
			c.commits.Store(0)
		}
	}
}

// commitProgress holds two byte counts: how much the agent has received from mysqld, and how much
// mysqld has written.
type commitProgress struct{ received, written uint64 }

// update measures the progress, and reports whether commits have been stalled since the previous
// measurement.
func (p *commitProgress) update(ctx context.Context, of Commits) (stalled bool, err error) {
	if !of.Serves() {
		return false, nil
	}
	waiting := 0
	if received, _ := of.Progress(); received == p.received { // otherwise skip the query, whose cost grows with the number of sessions
		if waiting, err = of.Committing(ctx); err != nil {
			return false, err
		}
	}
	received, inFlight := of.Progress()
	_, written := proc.IO(of.PID())
	stalled = waiting > 0 && inFlight == 0 && received == p.received && written-p.written < minCommitBytes
	*p = commitProgress{received, written}
	return stalled, nil
}
