package source

import (
	"context"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/tabledef"
)

// Applier has all the controls of a replica that a Source uses; see mysqld.Server.Applier. The fields of
// Options describe its methods.
type Applier interface {
	tabledef.Replica
	Batches
	SpatialIndexes
	Variables
	Workers() (n int, diskBound bool)
	EndPartialRevokes(ctx context.Context, executed string) error
	Analyze(ctx context.Context, executed string, q queryevent.Query) error
}

// ForCopy returns the options of a source for a copy of this source's replica. The copy may have errant
// transactions, since its original may. Call For on the result.
func (s *Source) ForCopy(password string) Options {
	return Options{
		User: s.o.User, Password: password, ServerID: s.o.ServerID, ServerUUID: s.o.ServerUUID, ServerVersion: s.o.ServerVersion,
		BatchedApply: s.o.BatchedApply, CaughtUp: s.o.CaughtUp, OmitSkipped: s.o.OmitSkipped,
		Errant: func(_ context.Context, extra *gtid.Set) (*gtid.Set, error) { return extra, nil },
	}
}

// For returns the options with everything added that keeps the rows of a replica exact, and its applier
// fast. Nodes and restores must both use it.
func (o Options) For(a Applier) Options {
	o.Workers = a.Workers
	o.Tables = a
	o.Batches = a
	o.SpatialIndexes = a
	o.Variables = a
	o.EndPartialRevokes = a.EndPartialRevokes
	o.Analyze = a.Analyze
	return o
}
