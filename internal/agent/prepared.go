package agent

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/failover/control"
	"github.com/phxsql/phxsql/internal/mysql/applier"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// preparedCheck holds the state of the check that compares the server's prepared XA transactions
// with the log. The check must run after each start of the server, and each time the node stops
// being the master.
type preparedCheck struct {
	log  *journal.Journal // set before the server first starts; nil if there is nothing to compare with
	done atomic.Bool
	// killing tells exitCause that mysqld was killed on purpose, because it had lost prepared XA
	// transactions. exitCause then reports the exit as harmless. The flag is set before any call
	// that might kill mysqld for that reason, because exitCause can run before that call returns.
	killing atomic.Bool
	stall   applierStall // used only by unblockReplication
}

// blockedAfter is how long the applier may be stalled before the node checks which locks the
// applier waits for.
const blockedAfter = time.Second

// unblockReplication checks whether the applier is waiting for a lock that a prepared XA
// transaction holds. If so, it releases the lock by rolling back the prepared XA transactions on
// this replica only; see sqladmin.Admin.EvictPrepared.
func (d *localServer) unblockReplication(ctx context.Context, executed *gtid.Set) error {
	if !d.xa.stall.due(executed, time.Now(), blockedAfter) {
		return nil
	}
	blocked, err := d.WaitsForPrepared(ctx)
	if err != nil || !blocked {
		return err
	}
	if err = d.EvictPrepared(ctx); errors.Is(err, sqladmin.ErrBusy) {
		d.alters.Cancel() // a running concurrent ALTER TABLE prevents the eviction, so cancel that statement
		return nil
	}
	return err
}

// reconcilePrepared makes sure that the server has the same prepared XA transactions as the
// replicated log; see sqladmin.Admin.ReconcilePrepared. It does nothing if an earlier call has
// succeeded and its result is still valid. The server must be read-only with its applier stopped,
// and the caller holds d.role.
func (d *localServer) reconcilePrepared(ctx context.Context) error {
	if (d.xa.done.Load() && !d.Evicted()) || d.xa.log == nil {
		return nil
	}
	executed, err := d.executed(ctx)
	if err != nil {
		return err
	}
	logged, err := journal.Prepared(ctx, d.xa.log, executed)
	if err == nil {
		d.xa.killing.Store(true)
		err = d.ReconcilePrepared(ctx, logged)
		d.xa.killing.Store(errors.Is(err, applier.ErrPreparedLost))
	}
	d.xa.done.Store(err == nil)
	return err
}

// mustReconcilePrepared is the dueCheck of reconcilePrepared. If no XA transaction is prepared, it records
// that there is nothing to do, so that the applier need not stop.
func (d *localServer) mustReconcilePrepared(ctx context.Context, executed *gtid.Set) (bool, error) {
	if !d.xa.log.Contains(executed) {
		return false, nil
	}
	prepared, err := d.Prepared(ctx)
	if err != nil {
		return false, err
	}
	logged, err := journal.Prepared(ctx, d.xa.log, executed)
	none := err == nil && len(logged)+len(prepared) == 0
	d.xa.done.Store(none)
	return !none, err
}

// needsEvicted reports whether the applier has failed after unblockReplication rolled back prepared XA transactions.
// The server must restart to receive them again.
func (d *localServer) needsEvicted(o control.Observation) bool {
	return o.ReplicaErrno != 0 && d.Evicted()
}
