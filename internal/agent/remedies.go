package agent

import (
	"context"
	"errors"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/failover/control"
	"github.com/phxsql/phxsql/internal/mysql/applier"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// Replication can deadlock with a client of the read-only port, as follows. The client's LOCK
// TABLES has locked one table, and waits for a second table that a prepared XA transaction has
// locked. The applier waits for the first table, so it never reaches the XA COMMIT or XA ROLLBACK
// that would release the second. MySQL does not detect this deadlock, and keeps waiting even after
// the client has disconnected.
const (
	stallTimeout       = 20 * time.Second // how long a client may wait for locks while replication is also waiting
	stallCheckInterval = 5 * time.Second  // the interval between two checks
)

// endBlockingReaders enforces replication.max_reader_delay until ctx ends.
func (a *Agent) endBlockingReaders(ctx context.Context) {
	a.db.Replica.EndBlockingReaders(ctx, func() time.Duration { return a.settings.Now().Replication.MaxReaderDelay.D() })
}

// protectWriters gives writers precedence over the read-only port's sessions on the master, until ctx ends.
func (a *Agent) protectWriters(ctx context.Context) {
	a.db.Blockers.ProtectWriters(ctx, applier.Master{
		Leads: a.group.LeaseValid, Serves: a.gateOpen, Readers: a.proxy.Readers, WriterWaits: a.proxy.WriterWaits,
	})
}

// runRemedies acts on what Observe sees of a replica, until ctx ends. It runs apart from Observe, because
// a remedy that fails or waits says nothing about the server's health.
func (d *localServer) runRemedies(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case o := <-d.observed:
			if err := d.remedy(ctx, o); err != nil && ctx.Err() == nil {
				d.log.Warn("maintenance of replication failed, and will be repeated", telemetry.KeyError, err)
			}
		}
	}
}

// remedy releases a blocked applier, and does what StartReplica had to postpone.
func (d *localServer) remedy(ctx context.Context, o control.Observation) error {
	if d.needsEvicted(o) {
		d.xa.killing.Store(true)
		return d.Server.Kill()
	}
	ctx, cancel := context.WithTimeout(ctx, sqladmin.CleanupTimeout)
	defer cancel()
	var err error
	if d.stall.due(o.Executed, time.Now(), stallCheckInterval) {
		err = d.Sessions.EndLockWaiters(ctx, stallTimeout)
	}
	err = errors.Join(err, d.unblockReplication(ctx, o.Executed))
	if !d.dropsFinished.Load() && d.dropped != nil {
		err = errors.Join(err, d.runPostponed(ctx, d.canFinishDrops, d.finishDrops))
	}
	if !d.xa.done.Load() && d.xa.log != nil {
		err = errors.Join(err, d.runPostponed(ctx, d.mustReconcilePrepared, d.reconcilePrepared))
	}
	return err
}

// dueCheck reports whether a task must run on a server that has executed the given transactions.
type dueCheck func(ctx context.Context, executed *gtid.Set) (bool, error)

// runPostponed stops the applier for a task that is due. StartReplica normally does such tasks, but cannot while the
// local log lacks some of the server's transactions. Both functions are called with d.role held, and are skipped
// during a role change, which does the task itself. The mutex is free while the applier stops, which can be slow.
func (d *localServer) runPostponed(ctx context.Context, due dueCheck, task func(context.Context) error) error {
	if d.Alters.Holding() || d.owned.Load() || !d.role.TryLock() {
		return nil
	}
	var isDue bool
	executed, err := d.executed(ctx)
	if err == nil {
		isDue, err = due(ctx, executed)
	}
	d.role.Unlock()
	if err != nil || !isDue {
		return err
	}
	return d.Replica.WithoutApplier(ctx, func(ctx context.Context) error {
		if !d.role.TryLock() {
			return nil
		}
		defer d.role.Unlock()
		return task(ctx)
	})
}

// applierStall tracks how long the replication applier has made no progress.
type applierStall struct {
	executed *gtid.Set
	since    time.Time // of the last progress, or of the last check
}

// due returns true once for each period in which the server's executed GTID set has not changed.
func (h *applierStall) due(executed *gtid.Set, now time.Time, period time.Duration) bool {
	if h.executed == nil || !h.executed.Equal(executed) {
		h.executed, h.since = executed, now
	}
	if now.Sub(h.since) < period {
		return false
	}
	h.since = now
	return true
}
