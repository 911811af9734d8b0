package agent

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/failover/control"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

const (
	// fenceGrace is the longest time for which running statements and table locks may delay Fence.
	fenceGrace = 3 * time.Second
	// fenceRollback is how much longer writers may wait while those sessions are ended and rolled back.
	fenceRollback = 500 * time.Millisecond
	// fencePoll is how often a delayed Fence checks whether to go on.
	fencePoll = 100 * time.Millisecond
)

// fencing is the state of a change to read-only mode.
type fencing struct {
	wanted func() bool
	drain  func() time.Duration // returns switchover.drain
	// awaitsRollback is set while the change is postponed for the rollback of a session that it has ended.
	awaitsRollback atomic.Bool
}

// Fence makes the master read-only. It ends only the client sessions that block the change. All writers wait behind
// its statement, so it withdraws the statement during a long rollback, and when the mode is no longer wanted. It
// then returns control.ErrPostponed.
func (d *localServer) Fence(ctx context.Context) error {
	if d.fencing.awaitsRollback.Load() && d.rollsBack(ctx) {
		return errors.Join(control.ErrPostponed, retry.Sleep(ctx, fencePoll))
	}
	d.fencing.awaitsRollback.Store(false)
	d.role.Lock()
	defer d.role.Unlock()
	d.fenced.Store(true)
	if err := d.Binlog.EnableSemiSync(ctx); err != nil {
		return err
	}
	stop := d.superviseFence(ctx)
	err := d.endWrites(ctx)
	stop()
	if !wire.HasCode(err, wire.CodeInterrupted) {
		return err
	}
	if on, failure := d.ReadOnly(ctx); on || failure != nil { // the withdrawal has come too late, and hit another statement
		return errors.Join(err, failure)
	}
	d.fenced.Store(false)
	d.fencing.awaitsRollback.Store(d.fencing.wanted())
	return control.ErrPostponed
}

// superviseFence ends the blockers of Fence's statement, or interrupts that statement, until stop is called.
func (d *localServer) superviseFence(ctx context.Context) (stop func()) {
	const setting = sqladmin.IsAgentSession + " AND info LIKE 'SET GLOBAL super_read_only%'"
	grace := min(fenceGrace, d.fencing.drain())
	stopEnding := d.Blockers.Watch(ctx, setting, func(waited time.Duration) (string, bool) {
		return "its statement or table lock has delayed read-only mode for " + grace.String(), waited >= grace && d.fencing.wanted()
	})
	polling, cancel := context.WithCancel(ctx)
	var withdrawing sync.WaitGroup
	withdrawing.Go(func() {
		for began := time.Now(); retry.Sleep(polling, fencePoll) == nil; {
			if !d.fencing.wanted() || (time.Since(began) >= grace+fenceRollback && d.rollsBack(ctx)) {
				queued, _ := d.Sessions.Where(ctx, setting+" AND "+sqladmin.WaitsForLock) // the next poll repeats both steps
				_ = d.Sessions.InterruptWork(ctx, queued)
			}
		}
	})
	return func() {
		cancel()
		stopEnding()
		withdrawing.Wait()
	}
}

// rollsBack reports whether a client's session is known to have been killed, and not to have ended yet.
func (d *localServer) rollsBack(ctx context.Context) bool {
	killed, err := d.Sessions.ClientsWhere(ctx, "command = 'Killed'")
	return err == nil && len(killed) > 0
}
