package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/platform/retry"
)

const (
	// holderGrace is how long the sessions whose locks may move can delay MakeReadOnly.
	holderGrace = 500 * time.Millisecond
	// rollbackGrace is how long the rollback of a statement can delay it.
	rollbackGrace = 800 * time.Millisecond
	// demotionStep is how often it ends the statements that were still on their way to the server.
	demotionStep = 100 * time.Millisecond
)

var errLongRollback = errors.New("a statement takes too long to roll back")

// MakeReadOnly makes the server read-only. It first ends the clients' statements, because setting super_read_only
// would otherwise wait for them. The proxy has already disconnected those clients. A commit that waits for its
// acknowledgment is not interrupted. Sessions of the read-only port continue.
//
// It fails instead of waiting for a long rollback, because killing the server is faster.
func (d *localServer) MakeReadOnly(ctx context.Context) error {
	d.events.Stop()
	d.role.Lock()
	defer d.role.Unlock()
	if err := d.endStatements(ctx, true); err != nil {
		return err
	}
	var clearing sync.WaitGroup
	defer clearing.Wait()
	demoting := ctx
	ctx, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	clearing.Go(func() { giveUp(d.endBlockers(ctx)) })
	if err := d.endWrites(ctx); err != nil {
		d.disconnectReaders()
		return cmp.Or(context.Cause(ctx), err)
	}
	giveUp(nil) // nothing blocks the demotion any longer
	d.events.End(demoting)
	if d.saveCounters != nil {
		d.saveCounters(demoting)
	}
	return nil
}

// endBlockers ends whatever delays the demotion, until ctx ends or only a rollback remains.
func (d *localServer) endBlockers(ctx context.Context) error {
	var before []uint32
	for began := time.Now(); retry.Sleep(ctx, demotionStep) == nil; {
		_ = d.endStatements(ctx, time.Since(began) < holderGrace) // after failures, the demotion times out
		now, _ := d.Sessions.RollingBack(ctx)
		if time.Since(began) >= rollbackGrace && slices.ContainsFunc(now, func(id uint32) bool { return slices.Contains(before, id) }) {
			return errLongRollback
		}
		before = now
	}
	return ctx.Err()
}

// endStatements kills the client sessions, except the harmless readers. A spared holder, whose locks may move to the
// next master, loses only its statement, and does so last: a waiting rival would otherwise get those locks, and commit.
func (d *localServer) endStatements(ctx context.Context, spareHolders bool) error {
	ids, err := d.Sessions.Clients(ctx)
	if err != nil {
		return fmt.Errorf("list sessions: %w", err)
	}
	if d.harmlessReaders == nil {
		return d.Sessions.EndAll(ctx, ids)
	}
	spared, holders := d.harmlessReaders(), d.lockHolders()
	for _, id := range holders {
		spared[uint64(id)] = true
	}
	if err := d.Sessions.EndAll(ctx, slices.DeleteFunc(ids, func(id uint64) bool { return spared[id] })); err != nil {
		return err
	}
	if spareHolders {
		return d.Sessions.InterruptWork(ctx, holders)
	}
	return d.Sessions.EndHolders(ctx, holders)
}

// disconnectReaders tells the sessions of the read-only port why they are about to lose the server.
func (d *localServer) disconnectReaders() {
	if d.harmlessReaders == nil {
		return
	}
	for id := range d.harmlessReaders() {
		d.Sessions.Disconnect(uint32(id), "its server must restart to give up the master role")
	}
}
