package planned

import (
	"cmp"
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/capacity"
	"github.com/phxsql/phxsql/internal/cluster/failover/control"
	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/paxos"
)

// callSwitchover is the peer call that asks the master to transfer leadership.
var callSwitchover = peers.Declare[switchoverRequest, peers.Nothing]("switchover")

type switchoverRequest struct {
	To paxos.NodeID `json:"to"` // 0 means any member
	// For is the change for which the master makes way.
	For capacity.Change `json:"for,omitzero"`
	api.Interruption
}

// StepDown asks the master to hand its role to any other member, unless the cluster cannot afford the change that
// is to follow.
func (c *Coordinator) StepDown(ctx context.Context, master paxos.NodeID, change capacity.Change) (harm api.Harm, err error) {
	began := time.Now()
	err = callSwitchover.Call(ctx, c.o.Peers, master, switchoverRequest{For: change}, nil)
	harm.Harmed, harm.Incomplete = c.o.Clients.Harmed(ctx, began)
	return harm, harm.AddTo(err)
}

// makeWayTime is how long a change may take to reach the next leader after StepDown.
const makeWayTime = 10 * time.Second

// MakesWay reports whether this node has stepped down for a change that takes its vote. It counts as leaving until
// then, so that the next leader admits nothing that would make the change unaffordable.
func (c *Coordinator) MakesWay() bool {
	if own, _ := c.o.Group.Leader().Members.Find(c.o.Self); !own.Votes() {
		c.makesWay.Store(nil)
	}
	until := c.makesWay.Load()
	return until != nil && time.Now().Before(*until)
}

// MoveTo is like Move, for a switchover that the cluster itself has decided on.
func (c *Coordinator) MoveTo(ctx context.Context, to paxos.NodeID) error {
	return c.run(ctx, switchoverRequest{To: to}, true)
}

// Move hands the master role from this node to a member, or to the best one if that is 0. Canceling ctx has the effect
// of CancelSwitchover.
func (c *Coordinator) Move(ctx context.Context, to paxos.NodeID, i api.Interruption) error {
	return c.run(ctx, switchoverRequest{To: to, Interruption: i}, false)
}

// HandOver makes another member the master because this node leaves, and waits until this node routes its clients
// there.
func (c *Coordinator) HandOver(ctx context.Context, stopping bool, i api.Interruption) (err error) {
	if stopping {
		err = c.switchOverToStop(ctx)
	} else {
		err = c.Move(ctx, 0, i)
	}
	if err != nil && c.o.Loop.Last().View.Lead.Self { // otherwise the role has moved in another way
		return err
	}
	_, err = retry.Within(ctx, time.Second, 5*time.Millisecond, func() (bool, error) {
		return c.o.Loop.Last().View.Route.Kind == decide.RouteRemote, nil
	})
	return err
}

// switchOverToStop waits only for a while for long operations and for its turn, because the node stops in any case.
func (c *Coordinator) switchOverToStop(ctx context.Context) error {
	limit := c.o.Settings().Switchover.Limit.D()
	overdue := time.After(limit)
	p, end := c.prepare(ctx, switchoverRequest{}, limit/2)
	defer end(nil)
	recovering, cancel := context.WithDeadline(ctx, p.deadline)
	defer cancel()
	c.o.AwaitRecovery(recovering.Done())
	_ = p.awaitConsent(ctx, p.checkOperations)
	select {
	case c.busy <- struct{}{}:
		defer func() { <-c.busy }()
	case <-overdue:
	}
	note := func(ctx context.Context, target paxos.NodeID, last bool) error {
		limited, cancel := context.WithTimeout(ctx, limit/4) // the node stops in any case
		defer cancel()
		if last {
			c.o.Clients.AwaitDepartures(limited)
		} else { // the target can still be repaired from this node
			_ = c.o.VerifyChanges(limited, target)
		}
		c.o.Clients.NoteInterrupted(ctx, last)
		return nil
	}
	return c.switchOver(ctx, control.SwitchRequest{Shutdown: true, Veto: note})
}

// AwaitSwitchover waits for the end of a switchover that this node has begun. A shutdown could not begin its own,
// and would stop the server in the middle of that one.
func (c *Coordinator) AwaitSwitchover(ctx context.Context) {
	_, _ = retry.Within(ctx, c.o.Settings().Switchover.Limit.D(), 10*time.Millisecond, func() (bool, error) {
		s := c.o.Loop.Last()
		return s == nil || s.View.Switch == nil, nil
	})
}

func (c *Coordinator) onSwitchover(ctx context.Context, _ paxos.NodeID, req switchoverRequest) (peers.Nothing, error) {
	return peers.Nothing{}, c.run(ctx, req, false)
}

// run carries out one request on the master.
func (c *Coordinator) run(ctx context.Context, req switchoverRequest, automatic bool) error {
	if !c.takeTurn(ctx, req, automatic) {
		return control.SwitchoverInProgress()
	}
	defer c.switching.Store(false)
	c.o.AwaitRecovery(ctx.Done())
	p, end := c.prepare(ctx, req, c.o.Settings().Switchover.Limit.D())
	p.automatic = automatic
	c.current.Store(p)
	defer c.current.Store(nil)
	err := c.attemptUntilDone(p.waiting, p)
	if err != nil {
		err = cmp.Or(p.canceled(), err)
	}
	end(err)
	return err
}

func (c *Coordinator) attemptUntilDone(ctx context.Context, p *preparation) error {
	for {
		unverified, err := p.await(ctx)
		if err != nil {
			return err
		}
		if err := c.attempt(ctx, p, unverified); err == nil || !p.retries(err) {
			return err
		}
		serves := func() (bool, error) { return c.o.Loop.Last().Serves(), nil }
		if _, err := retry.Within(ctx, c.o.Settings().Switchover.Limit.D(), 10*time.Millisecond, serves); err != nil {
			return err
		}
	}
}

// candidates returns the possible targets of a switchover, including those that can take over after a repair.
func (c *Coordinator) candidates(to paxos.NodeID) (ids []paxos.NodeID) {
	for _, m := range c.o.Group.Leader().Members.List {
		an, alive := c.o.Peers.Alive(m.ID)
		an.Electable = an.Electable || an.Repairing
		if (to == 0 || m.ID == to) && capacity.CanTakeOver(an.Capacity(m, alive), capacity.Planned, c.o.Paused()) == nil {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

func (c *Coordinator) attempt(ctx context.Context, p *preparation, unverified []paxos.NodeID) error {
	req := p.switchoverRequest
	return c.Admit(ctx, req.For, func() error {
		if req.For.Roles != nil {
			c.makesWay.Store(new(time.Now().Add(c.o.Settings().Switchover.Limit.D() + makeWayTime)))
		}
		err := c.switchOver(ctx, control.SwitchRequest{To: req.To, Excluded: unverified, Veto: p.veto()})
		if err == nil && req.For.Roles != nil {
			c.makesWay.Store(new(time.Now().Add(makeWayTime)))
		} else {
			c.makesWay.Store(nil)
		}
		return err
	})
}

func (c *Coordinator) switchOver(ctx context.Context, req control.SwitchRequest) error {
	limits := c.o.Settings().Switchover
	req.Limit, req.Drain = limits.Limit.D(), limits.Drain.D()
	if c.o.ReviewCounters != nil {
		reviewing, cancel := context.WithTimeout(ctx, req.Limit/2)
		c.o.ReviewCounters(reviewing)
		cancel()
	}
	req.Excluded = append(req.Excluded, c.unreachable(ctx)...)
	return c.o.Loop.Switchover(ctx, req)
}

// Find returns the member that has the given ID, name or host name. For the empty string it returns
// 0, which means any member.
func (c *Coordinator) Find(who string) (paxos.NodeID, error) {
	if who == "" {
		return 0, nil
	}
	m, err := api.FindMember(c.o.Members(), who)
	return m.ID, err
}
