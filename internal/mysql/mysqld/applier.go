package mysqld

import (
	"context"

	"github.com/phxsql/phxsql/internal/mysql/applier"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
)

// Applier combines the controls that a replication source needs to feed this server.
type Applier struct {
	*applier.Replica
	*applier.Batches
	*applier.SpatialIndexes
	*applier.Variables

	server  *Server
	workers func() (int, bool)
}

// Applier returns the controls of the server's replication applier. They remain valid when the server
// restarts.
func (s *Server) Applier() *Applier {
	return &Applier{Replica: s.Replica, Batches: s.Batches, SpatialIndexes: s.Spatial, Variables: s.Variables, server: s, workers: s.Parallelism()}
}

// Workers returns how many transactions the server should apply concurrently; see Server.Parallelism.
func (a *Applier) Workers() (n int, diskBound bool) { return a.workers() }

// Analyze does what the server would skip of a replicated ANALYZE TABLE; see applier.Histograms.
func (a *Applier) Analyze(ctx context.Context, executed string, q queryevent.Query) error {
	return a.server.Histograms.Analyze(ctx, executed, q)
}

// EndPartialRevokes turns partial_revokes off once the server has executed the GTID set.
func (a *Applier) EndPartialRevokes(ctx context.Context, executed string) error {
	return a.server.Accounts.EndPartialRevokes(ctx, executed)
}
