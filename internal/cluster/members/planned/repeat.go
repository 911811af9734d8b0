package planned

import (
	"context"
	"errors"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/cluster/verify/consistency"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/paxos"
)

// One request waits for at most switchover.limit. A caller that wants to wait longer repeats it. Long work stays
// postponed in between, or else each attempt would find new work in its way.

// RepeatWithin is how long the members postpone long work after they have last heard from the master. A request that
// follows a refusal within this time therefore continues the postponement, if Passes is true of that refusal.
const RepeatWithin = 3 * time.Second

// Passes reports whether an error is a refusal whose cause can pass with time.
func Passes(err error) bool {
	if err == nil {
		return false
	}
	switch api.ToError(err).Name {
	case api.LongOperationName, api.WouldInterruptName, "target_behind", consistency.UnverifiedName:
		return true
	}
	return false
}

var callCancel = peers.Declare[peers.Nothing, peers.Nothing]("switchover_cancel")

// CancelSwitchover ends the wait of the master's switchover, if there is one, and releases the postponed work. A
// switchover that has begun to hold all clients completes. CancelSwitchover can be called on any member. If the master does
// not get the call, its request continues until switchover.limit.
func (c *Coordinator) CancelSwitchover(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, peers.AskLimit)
	defer cancel()
	_ = callCancel.AskMaster(ctx, c.o.Peers, peers.Nothing{}, nil)
}

func (c *Coordinator) onCancel(ctx context.Context, _ paxos.NodeID, _ peers.Nothing) (peers.Nothing, error) {
	if p := c.current.Load(); p != nil {
		p.cancel(errCanceled)
	} else {
		c.release(ctx)
	}
	return peers.Nothing{}, nil
}

// The reasons for which a waiting switchover is no longer wanted.
var (
	errCanceled = api.Refused("canceled", "the switchover was canceled", "the master has not changed")
	errYielded  = api.Refused("canceled", "an operator has requested another switchover", "see its outcome in 'phxsql why'")
)

// Yielded reports whether a switchover has ended its wait in favor of another.
func Yielded(err error) bool { return errors.Is(err, errYielded) }

// canceled returns a refusal if the switchover is no longer wanted.
func (p *preparation) canceled() error {
	cause := context.Cause(p.waiting)
	if errors.Is(cause, context.Canceled) {
		return errCanceled
	}
	if errors.Is(cause, context.DeadlineExceeded) { // its caller has only stopped waiting for the result
		return nil
	}
	return cause
}

// takeTurn reports whether a switchover may begin. One that is still waiting yields to it if it is automatic, because that
// can wait for minutes, or if the new request accepts the long operations that it waits for.
func (c *Coordinator) takeTurn(ctx context.Context, req switchoverRequest, automatic bool) bool {
	if !c.switching.Swap(true) {
		return true
	}
	p := c.current.Load()
	if automatic || p == nil || c.o.Loop.Last().View.Switch != nil {
		return false
	}
	if overtakes := req.AcceptLongOperation && p.awaited.Load(); !p.automatic && !overtakes {
		return false
	}
	p.cancel(errYielded)
	taken, _ := retry.Within(ctx, RepeatWithin, 10*time.Millisecond, func() (bool, error) { return !c.switching.Swap(true), nil })
	return taken
}
