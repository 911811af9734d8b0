package tabledef

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/table"
)

// Replica is the server that applies a replication stream.
type Replica interface {
	// HasExecuted waits up to the given time for the replica to execute the GTID set.
	HasExecuted(ctx context.Context, set string, limit time.Duration) (bool, error)
	ShowCreate(ctx context.Context, name table.Name) (string, error)
	Children(ctx context.Context, parent table.Name) ([]table.Name, error)
}

// Query returns a Server that reads from the replica, with a time limit for each query.
func Query(ctx context.Context, replica Replica, timeout time.Duration) Server {
	return queries{ctx: ctx, replica: replica, timeout: timeout}
}

type queries struct {
	ctx     context.Context
	replica Replica
	timeout time.Duration
}

func (q queries) ShowCreate(name table.Name) (string, error) {
	ctx, cancel := context.WithTimeout(q.ctx, q.timeout)
	defer cancel()
	return q.replica.ShowCreate(ctx, name)
}

func (q queries) Children(parent table.Name) ([]table.Name, error) {
	ctx, cancel := context.WithTimeout(q.ctx, q.timeout)
	defer cancel()
	return q.replica.Children(ctx, parent)
}
