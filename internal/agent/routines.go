package agent

import (
	"context"
	"errors"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/applier"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// droppedRoutines is a function that searches the replicated log for stored routines that were
// dropped by the transactions in the GTID set executed; see journal.Journal.Dropped.
type droppedRoutines func(ctx context.Context, executed *gtid.Set) ([]queryevent.Routine, error)

// finishDrops completes interrupted DROP PROCEDURE, DROP FUNCTION and DROP LIBRARY statements,
// which can leave grants on the dropped routine behind; see queryevent.Routine. The interruption
// happened in an earlier run of this server, or on the donor from which this server was cloned.
//
// finishDrops runs once per server process. It must run while replication is stopped and before any
// client has written. Otherwise it would mistake newly created objects for remnants of a DROP. The
// caller holds d.role.
func (d *localServer) finishDrops(ctx context.Context) error {
	if d.dropsFinished.Load() || d.dropped == nil {
		return nil
	}
	left, err := d.Repairs.OrphanedGrants(ctx)
	if err != nil {
		return err
	}
	if len(left) > 0 {
		if err := d.removeLeftoverGrants(ctx); err != nil {
			return fmt.Errorf("clean up after dropped routines: %w", err)
		}
	}
	d.dropsFinished.Store(true)
	return nil
}

func (d *localServer) removeLeftoverGrants(ctx context.Context) error {
	executed, err := d.executed(ctx)
	if err != nil {
		return err
	}
	found, err := d.dropped(ctx, executed)
	if err != nil {
		return err
	}
	list := make([]applier.Routine, len(found))
	for i, r := range found {
		list[i] = applier.Routine(r)
	}
	return d.Repairs.CompleteDrops(ctx, list)
}

// finishDropsLater cleans up after interrupted DROP statements for stored routines (see
// finishDrops) on a server that is already replicating. StartReplica normally does this cleanup,
// but cannot while the local log lacks some of the server's transactions. Once the log has all of
// them, finishDropsLater stops the applier briefly for the cleanup. The caller must not hold
// d.role.
func (d *localServer) finishDropsLater(ctx context.Context) error {
	// Skip the cleanup during a role change, which calls finishDrops itself.
	if d.dropsFinished.Load() || d.dropped == nil || d.Alters.Holding() || !d.role.TryLock() {
		return nil
	}
	defer d.role.Unlock()
	executed, err := d.executed(ctx)
	if err != nil {
		return err
	}
	switch _, err := d.dropped(ctx, executed); {
	case errors.Is(err, journal.ErrLogBehind):
		return nil
	case err != nil:
		return err
	}
	d.renewal.Lock()
	defer d.renewal.Unlock()
	return d.Replica.WithoutApplier(ctx, d.finishDrops)
}
