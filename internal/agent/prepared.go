package agent

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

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

	// Only unblockReplication uses these fields.
	executed *gtid.Set
	since    time.Time // time of the applier's last progress, or of the last check
}

// blockedAfter is how long the applier may be stalled before the node checks which locks the
// applier waits for.
const blockedAfter = time.Second

// unblockReplication checks whether the applier is waiting for a lock that a prepared XA
// transaction holds. If so, it releases the lock by rolling back the prepared XA transactions on
// this replica only; see sqladmin.Admin.EvictPrepared.
func (d *localServer) unblockReplication(ctx context.Context, executed *gtid.Set) error {
	x := &d.xa
	if x.executed == nil || !x.executed.Equal(executed) {
		x.executed, x.since = executed, time.Now()
	}
	if time.Since(x.since) < blockedAfter {
		return nil
	}
	x.since = time.Now()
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

// reconcilePreparedLater calls reconcilePrepared on a server that is already replicating.
// StartReplica normally makes that call, but cannot while the local log lacks some of the server's
// transactions. reconcilePreparedLater does nothing until the log has all of them. The caller must
// not hold d.role.
func (d *localServer) reconcilePreparedLater(ctx context.Context) error {
	if d.xa.done.Load() || d.xa.log == nil || d.Alters.Holding() || !d.role.TryLock() {
		return nil
	}
	defer d.role.Unlock()
	// The checks below avoid stopping the applier if no XA transaction is prepared. Stopping the
	// applier is slow, because it waits for the transactions that are being applied.
	executed, err := d.executed(ctx)
	if err != nil || !d.xa.log.Contains(executed) {
		return err
	}
	prepared, err := d.Prepared(ctx)
	if err != nil {
		return err
	}
	logged, err := journal.Prepared(ctx, d.xa.log, executed)
	if err != nil || len(logged)+len(prepared) == 0 {
		d.xa.done.Store(err == nil)
		return err
	}
	d.renewal.Lock()
	defer d.renewal.Unlock()
	return d.Replica.WithoutApplier(ctx, d.reconcilePrepared)
}
