package source

import (
	"context"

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
	return o
}
