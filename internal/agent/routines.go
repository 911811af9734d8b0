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

// canFinishDrops is the dueCheck of finishDrops.
func (d *localServer) canFinishDrops(ctx context.Context, executed *gtid.Set) (bool, error) {
	_, err := d.dropped(ctx, executed)
	if errors.Is(err, journal.ErrLogBehind) {
		return false, nil
	}
	return true, err
}
