package source

import (
	"context"
	"fmt"
	"io"

	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// SpatialIndexes keeps a replica from using a SPATIAL index to find the row that a row event
// updates or deletes. A search through a SPATIAL index never finds the row; see
// applier.SpatialIndexes. The methods Hide and Show first wait until the replica has executed the
// given GTID set.
type SpatialIndexes interface {
	// Hide makes the SPATIAL indexes of the given tables invisible, if the replica would otherwise
	// use those indexes to find rows.
	Hide(ctx context.Context, executed string, tables []table.Name) error
	// Show makes all hidden indexes visible again.
	Show(ctx context.Context, executed string) error
	// Hidden reports whether any index is currently hidden.
	Hidden() bool
}

// spatialGuard remembers the tables whose SPATIAL indexes have already been made invisible on the
// replica, where necessary. Row changes for these tables can be sent at once. The indexes stay
// invisible between consecutive transactions, so that a whole backlog needs only one ALTER TABLE to
// hide them.
type spatialGuard struct {
	ctx    context.Context // canceled when the dump ends, or when a newer dump begins
	finder *rowevent.GeometryFinder
	ready  map[table.Name]bool // tables for which Hide has already been called
}

// guardSpatialIndexes makes this dump the only one that may hide or show the replica's SPATIAL
// indexes. The previous dump's goroutine can still be running after the replica has reconnected, so
// guardSpatialIndexes cancels its pending calls of Hide and Show.
func (d *dump) guardSpatialIndexes() (end func()) {
	ctx, cancel := context.WithCancel(d.ctx)
	if previous := d.s.endGuard.Swap(&cancel); previous != nil {
		(*previous)()
	}
	d.spatial = spatialGuard{ctx: ctx, finder: rowevent.NewGeometryFinder(), ready: map[table.Name]bool{}}
	return func() {
		cancel()
		d.spatial.finder.Close()
	}
}

// prepareIndexes hides or shows the replica's SPATIAL indexes as needed before a transaction is
// sent.
func (d *dump) prepareIndexes(t *transaction) error {
	indexes, g := d.s.o.SpatialIndexes, &d.spatial
	if indexes == nil {
		return nil
	}
	if t.statement { // a statement may change or copy a table definition, so the indexes must be visible
		clear(g.ready)
		return d.showIndexes()
	}
	if !t.complete() || rowevent.MayHaveGeometry(t.events) {
		if _, err := io.Copy(g.finder, t.open()); err != nil {
			return fmt.Errorf("find tables with geometry columns: %w", err)
		}
	}
	var tables []table.Name
	for _, found := range g.finder.End() {
		if name := (table.Name{Schema: found.Schema, Name: found.Name}); !g.ready[name] {
			tables = append(tables, name)
		}
	}
	if len(tables) == 0 && !indexes.Hidden() {
		return nil
	}
	// An XA PREPARE must be applied with all indexes visible. A prepared XA transaction keeps its
	// metadata locks, even if the replica is promoted. Those locks would block the ALTER TABLE that
	// makes a hidden index visible again.
	if _, kind, err := d.xa.Read(t.open()); err != nil {
		return err
	} else if kind == queryevent.XAPrepared {
		return d.showIndexes()
	}
	return d.hideIndexes(tables)
}

func (d *dump) hideIndexes(tables []table.Name) error {
	if len(tables) == 0 {
		return nil
	}
	failed, err := d.withHeartbeats(func(ctx context.Context, executed string) error {
		return d.s.o.SpatialIndexes.Hide(ctx, executed, tables)
	})
	if err != nil {
		return err
	}
	if failed != nil { // send the transaction anyway; if the replica searches a SPATIAL index for it, replication stops with an error
		d.s.logger.Warn("spatial_indexes_not_hidden", telemetry.KeyError, failed)
		return nil
	}
	for _, name := range tables {
		d.spatial.ready[name] = true
	}
	return nil
}

// showIndexes makes the replica's hidden SPATIAL indexes visible again. It is called before any
// step that depends on table definitions, and when the replica has been sent the whole log.
func (d *dump) showIndexes() error {
	indexes := d.s.o.SpatialIndexes
	if indexes == nil || !indexes.Hidden() {
		return nil
	}
	clear(d.spatial.ready)
	failed, err := d.withHeartbeats(indexes.Show)
	if err != nil {
		return err
	}
	return failed
}
