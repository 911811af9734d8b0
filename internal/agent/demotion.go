package agent

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/platform/retry"
)

const (
	// demotionGrace is how long the spared sessions may delay MakeReadOnly.
	demotionGrace = 500 * time.Millisecond
	// demotionStep is how often it ends the statements that were still on their way to the server.
	demotionStep = 100 * time.Millisecond
)

// MakeReadOnly makes the server read-only. It first ends the clients' statements, because setting super_read_only
// would otherwise wait for them. The proxy has already disconnected those clients. A commit that waits for its
// acknowledgment is not interrupted. Sessions of the read-only port continue, unless the change is delayed.
func (d *localServer) MakeReadOnly(ctx context.Context) error {
	d.events.Stop()
	d.role.Lock()
	defer d.role.Unlock()
	if err := d.endStatements(ctx); err != nil {
		return err
	}
	var clearing sync.WaitGroup
	defer clearing.Wait()
	delayed, cancel := context.WithCancel(ctx)
	defer cancel()
	clearing.Go(func() { d.endBlockers(delayed) })
	return d.endWrites(ctx)
}

// endBlockers ends whatever delays the demotion, until ctx ends. After a failure, the demotion times out.
func (d *localServer) endBlockers(ctx context.Context) {
	for began := time.Now(); retry.Sleep(ctx, demotionStep) == nil; {
		if d.endStatements(ctx) == nil && time.Since(began) >= demotionGrace {
			_, _ = d.Sessions.KillClients(ctx)
			return
		}
	}
}

// endStatements kills the client sessions, except the harmless readers. A session whose locks may move to the next
// master loses only its statement, and does so last: a waiting rival would otherwise get those locks, and commit.
func (d *localServer) endStatements(ctx context.Context) error {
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
	return d.Sessions.InterruptWork(ctx, holders)
}
