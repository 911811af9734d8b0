package tail

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/semisync"
)

// errDetached stops a tail that is no longer needed.
var errDetached = errors.New("detached")

// emptyAckInterval is the interval at which Detach sends empty acknowledgements to mysqld while
// semi-sync is being disabled. The packets wake mysqld's acknowledgement receiver thread, so that
// the thread stops sooner.
const emptyAckInterval = 2 * time.Millisecond

// Tails runs at most one Tail at a time.
type Tails struct {
	ctx     context.Context // lasts as long as the node runs
	newTail func(ctx context.Context, epoch uint64) *Tail
	release func(context.Context)

	mu   sync.Mutex              // held by Attach and Detach
	end  context.CancelCauseFunc // cancels the current tail; nil if there is none
	done chan struct{}

	abandon atomic.Pointer[context.CancelCauseFunc]
	newest  atomic.Pointer[Tail]
}

// NewTails returns a Tails that creates each Tail with newTail, whose context ends with that Tail.
// All its Tails stop when ctx is done. Detach calls the function release before it stops a Tail. If the
// server is read-only, release must disable semi-sync, so that commits do not wait for a Tail that is gone.
func NewTails(ctx context.Context, newTail func(ctx context.Context, epoch uint64) *Tail, release func(context.Context)) *Tails {
	return &Tails{ctx: ctx, newTail: newTail, release: release}
}

// Acked returns the last binary log position that the newest tail has acknowledged, or the zero
// position if that is unknown.
func (t *Tails) Acked() semisync.Position {
	if tail := t.newest.Load(); tail != nil {
		return tail.Stats().Acked
	}
	return semisync.Position{}
}

// Abandon stops the current tail without waiting for it.
func (t *Tails) Abandon() {
	if end := t.abandon.Load(); end != nil {
		(*end)(errDetached)
	}
}

// Attach starts a Tail for an epoch, and waits until mysqld treats that Tail as its semi-sync
// replica. The callback "ended" receives the Tail's error if the Tail later stops for any reason
// other than Detach, Close or Abandon.
func (t *Tails) Attach(ctx context.Context, epoch uint64, ended func(error)) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.end != nil {
		return errors.New("attach tail: a tail is already running")
	}
	run, end := context.WithCancelCause(t.ctx)
	tail := t.newTail(run, epoch)
	t.newest.Store(tail)
	done := make(chan struct{})
	var failure error
	go func() {
		defer close(done)
		failure = tail.Run(run)
	}()
	wait, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	go func() {
		select {
		case <-done:
			stop(errDetached)
		case <-wait.Done():
		}
	}()
	if err := tail.WaitAttached(wait); err != nil {
		end(errDetached)
		<-done
		return fmt.Errorf("attach tail: %w", failure)
	}
	t.end, t.done = end, done
	t.abandon.Store(&end)
	go func() {
		<-done
		if context.Cause(run) != errDetached { //nolint:errorlint // identity comparison is intended
			ended(failure)
		}
	}()
	return nil
}

// Detach stops the tail, if there is one, and waits for it to exit. The server must have no commits
// with an unknown outcome.
//
// Detach first disables semi-sync, with the release function that was passed to NewTails. That
// makes mysqld wait for its acknowledgement receiver thread to stop, and reads of global variables
// block meanwhile. The wait can last a second, because the thread wakes only that often unless data
// arrives. The tail therefore sends empty acknowledgements until release returns.
func (t *Tails) Detach(ctx context.Context) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.end == nil {
		return nil
	}
	released := make(chan struct{})
	go func() {
		defer close(released)
		t.release(ctx)
	}()
	tail, tick := t.newest.Load(), time.NewTicker(emptyAckInterval)
	defer tick.Stop()
	for waits := true; waits; {
		select {
		case <-tick.C:
			tail.requestEmptyAck()
		case <-released:
			waits = false
		}
	}
	t.finish()
	return nil
}

// Close stops the running Tail, if there is one. Unlike Detach, it may be called while the server
// has pending commits.
func (t *Tails) Close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.end != nil {
		t.finish()
	}
}

// finish stops the current tail and waits for it. The caller holds mu.
func (t *Tails) finish() {
	t.end(errDetached)
	<-t.done
	t.end = nil
}

// Progress returns two counters of the most recently started Tail: the bytes that it has received,
// and the log values that it has proposed but that are still in flight.
func (t *Tails) Progress() (bytes uint64, inFlight int) {
	tail := t.newest.Load()
	if tail == nil {
		return 0, 0
	}
	s := tail.Stats()
	return s.Bytes, s.InFlight
}
