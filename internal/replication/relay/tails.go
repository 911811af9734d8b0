package relay

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/semisync"
)

// errDetached ends a tail that is not wanted any more.
var errDetached = errors.New("detached")

// promptEvery is how often the server is prompted while its commits are released.
const promptEvery = 2 * time.Millisecond

// Tails runs at most one Tail at a time.
type Tails struct {
	ctx     context.Context // of the whole node
	newTail func(epoch uint64) *Tail
	release func(context.Context)

	mu   sync.Mutex              // held by Attach and Detach
	end  context.CancelCauseFunc // of the present tail; nil when there is none
	done chan struct{}

	abandon atomic.Pointer[context.CancelCauseFunc]
	newest  atomic.Pointer[Tail]
}

// NewTails returns what runs the tails that newTail makes, until ctx ends. Release has the
// server's commits wait for no tail any more, if it is read-only.
func NewTails(ctx context.Context, newTail func(epoch uint64) *Tail, release func(context.Context)) *Tails {
	return &Tails{ctx: ctx, newTail: newTail, release: release}
}

// Acked is the last position that the newest tail has acknowledged; zero if it is not
// known.
func (t *Tails) Acked() semisync.Position {
	if tail := t.newest.Load(); tail != nil {
		return tail.Stats().Acked
	}
	return semisync.Position{}
}

// Abandon makes the present tail end.
func (t *Tails) Abandon() {
	if end := t.abandon.Load(); end != nil {
		(*end)(errDetached)
	}
}

// Attach runs a tail of an epoch and returns when the server treats it as its
// semi-sync replica. Ended is called if it ends by itself after that.
func (t *Tails) Attach(ctx context.Context, epoch uint64, ended func(error)) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.end != nil {
		return errors.New("attach tail: there is one already")
	}
	tail := t.newTail(epoch)
	t.newest.Store(tail)
	run, end := context.WithCancelCause(t.ctx)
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
		if context.Cause(run) != errDetached { //nolint:errorlint // the very value
			ended(failure)
		}
	}()
	return nil
}

// Detach ends the tail, if there is one, and waits for its end. The server holds nothing of
// unknown fate.
//
// Its commits are released before. For that the server ends the thread that receives
// acknowledgements, which looks up once a second unless something arrives, and nobody can
// read a global variable meanwhile. So the tail prompts it, as long as it is there.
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
	tail, tick := t.newest.Load(), time.NewTicker(promptEvery)
	defer tick.Stop()
	for waits := true; waits; {
		select {
		case <-tick.C:
			tail.prompt()
		case <-released:
			waits = false
		}
	}
	t.finish()
	return nil
}

// Close ends the tail, if there is one, whatever the server holds.
func (t *Tails) Close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.end != nil {
		t.finish()
	}
}

// finish ends the tail that there is; mu is held.
func (t *Tails) finish() {
	t.end(errDetached)
	<-t.done
	t.end = nil
}

// Progress is how much the newest tail has received, and how many of its values are on
// their way to the other members.
func (t *Tails) Progress() (bytes uint64, flying int) {
	tail := t.newest.Load()
	if tail == nil {
		return 0, 0
	}
	s := tail.Stats()
	return s.Bytes, s.InFlight
}
