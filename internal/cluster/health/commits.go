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
	var got, wrote uint64
	for range retry.Every(ctx, commitEvery) {
		if !of.Serves() {
			c.commits.Store(0)
			continue
		}
		if bytes, _ := of.Progress(); bytes != got { // skip the query, whose cost grows with the number of sessions
			_, wrote = proc.IO(of.PID())
			got = bytes
			c.commits.Store(0)
			continue
		}
		n, err := of.Committing(ctx)
		if err != nil {
			log.Debug("cannot count pending commits", telemetry.KeyError, err)
			continue // skip this round, because a separate check detects an unresponsive server
		}
		bytes, inFlight := of.Progress()
		_, written := proc.IO(of.PID())
		stalled := n > 0 && inFlight == 0 && bytes == got && written-wrote < minCommitBytes
		got, wrote = bytes, written
		if !stalled {
			c.commits.Store(0)
			continue
		}
		c.commits.Add(int64(commitEvery))
	}
}
