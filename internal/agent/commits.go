package agent

import (
	"context"

	"github.com/phxsql/phxsql/internal/replication/relay/tail"
)

// localCommits exposes this node's commits to the health checks.
type localCommits struct {
	db       *localServer
	tail     *tail.Tails
	gateOpen func() bool
}

func (o localCommits) Serves() bool { return o.gateOpen() }

func (o localCommits) Committing(ctx context.Context) (int, error) {
	return o.db.Sessions.Committing(ctx)
}

func (o localCommits) Progress() (bytes uint64, inFlight int) { return o.tail.Progress() }

func (o localCommits) PID() int { return o.db.PID() }
