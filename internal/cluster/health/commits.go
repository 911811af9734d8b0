package health

import (
	"context"
	"log/slog"

	"github.com/phxsql/phxsql/internal/platform/proc"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/platform/ticks"
)

// Commits is what is looked at to find commits that stand still.
type Commits interface {
	// Serves reports that clients may write here.
	Serves() bool
	// Committing is how many sessions wait in their commit.
	Committing(ctx context.Context) (int, error)
	// Progress is how many bytes of transactions the server has handed out, and how many
	// values of the log are on their way to the other members.
	Progress() (bytes uint64, flying int)
	// PID is the server's process.
	PID() int
}

// WatchCommits finds commits that stand still inside of the server: sessions wait in their
// commit, nothing arrives from it, nothing is on its way to the other members, and the server
// writes nothing, as it would for a large transaction. It ends with ctx.
func (c *Canaries) WatchCommits(ctx context.Context, of Commits, log *slog.Logger) {
	var got, wrote uint64
	for range ticks.Every(ctx, commitEvery) {
		if !of.Serves() {
			c.commits.Store(0)
			continue
		}
		n, err := of.Committing(ctx)
		if err != nil {
			log.Debug("commits not counted", telemetry.KeyError, err)
			continue // a server that does not answer is noticed elsewhere
		}
		bytes, flying := of.Progress()
		_, written := proc.IO(of.PID())
		still := n > 0 && flying == 0 && bytes == got && written-wrote < commitPace
		got, wrote = bytes, written
		if !still {
			c.commits.Store(0)
			continue
		}
		c.commits.Add(int64(commitEvery))
	}
}
