package planned

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/cluster/verify/consistency"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// operationPoll is how often the long operations are listed.
	operationPoll = 200 * time.Millisecond
	// maxPreparation keeps a switchover within the timeout of its request, whatever switchover.limit is.
	maxPreparation = time.Minute
	// lastLook is how long a session may take to become safe once all other clients wait.
	lastLook = 100 * time.Millisecond
)

// preparation is the first stage of a switchover on the master, in which all clients work. It also supplies the
// vetoes of the later stages.
type preparation struct {
	*Coordinator
	switchoverRequest
	deadline time.Time // for the work of clients
	verifyBy time.Time
	awaited  atomic.Bool // it has found a long operation

	automatic bool            // no operator has asked for it
	waiting   context.Context // has a cause when the switchover is no longer wanted
	cancel    context.CancelCauseFunc
}

// prepare begins to postpone new long operations on all members, until the returned function gets the outcome.
func (c *Coordinator) prepare(ctx context.Context, req switchoverRequest, wait time.Duration) (p *preparation, end func(error)) {
	now := time.Now()
	p = &preparation{Coordinator: c, switchoverRequest: req, deadline: now.Add(min(wait, maxPreparation)), verifyBy: now.Add(consistency.SettleLimit)}
	p.waiting, p.cancel = context.WithCancelCause(ctx)
	ctx = context.WithoutCancel(ctx)
	p.postpone(ctx, nil)
	renewing, stop := context.WithCancel(ctx)
	var renewal sync.WaitGroup
	renewal.Go(func() {
		for retry.Sleep(renewing, RepeatWithin/3) == nil && c.o.Loop.Last().View.Lead.Self {
			p.postpone(ctx, nil)
		}
	})
	return p, func(outcome error) {
		p.cancel(nil)
		stop()
		renewal.Wait()
		if Passes(outcome) || Yielded(outcome) {
			p.postpone(ctx, nil)
		} else {
			c.release(ctx)
		}
	}
}

func (p *preparation) postpone(ctx context.Context, operations []api.LongOperation) {
	req := proxy.Postponement{For: RepeatWithin, Events: p.postponesEvents.Load()}
	for _, o := range operations {
		req.Connections = append(req.Connections, o.ID)
	}
	p.o.Clients.Postpone(ctx, req)
}

// release ends the postponement.
func (c *Coordinator) release(ctx context.Context) {
	c.postponesEvents.Store(false)
	c.o.Clients.Postpone(ctx, proxy.Postponement{})
}

// Notices returns an informational message for the status while a switchover waits on this node.
func (c *Coordinator) Notices() []api.Problem {
	why := c.waitsFor.Load()
	if why == nil {
		return nil
	}
	return []api.Problem{{Name: problem.SwitchoverWaiting, Reason: "a switchover is waiting, because " + *why}}
}

// await waits until nothing speaks against the switchover, and returns the candidates whose rows are unverified.
func (p *preparation) await(ctx context.Context) (unverified []paxos.NodeID, err error) {
	defer p.waitsFor.Store(nil)
	if err := p.awaitConsent(ctx, p.checkOperations); err != nil {
		return nil, err
	}
	if p.awaited.Load() {
		p.awaitApplied(ctx)
	}
	candidates := p.candidates(p.To)
	if len(candidates) > 0 {
		p.show(p.checkRows(candidates[0]))
	}
	if unverified, err = p.o.AwaitVerified(ctx, candidates, p.verifyBy); err != nil || !p.NoInterrupt {
		return unverified, err
	}
	return unverified, p.awaitConsent(ctx, func(ctx context.Context) error {
		if target, err := p.target(p.To, unverified); err == nil { // otherwise the attempt reports the error
			return p.foresee(ctx, proxy.Forecast{Target: uint64(target), Postpones: true}).Refusal()
		}
		return nil
	})
}

func (p *preparation) show(obstacle error) {
	if obstacle != nil {
		p.waitsFor.Store(new(obstacle.Error()))
	}
}

// awaitConsent repeats a check until it passes or the time is over. It does not wait for a switchover that must fail.
func (p *preparation) awaitConsent(ctx context.Context, check func(context.Context) error) (refusal error) {
	defer p.waitsFor.Store(nil)
	_, err := retry.Within(ctx, time.Until(p.deadline), operationPoll, func() (bool, error) {
		refusal = nil
		if p.o.Loop.Last().Serves() && len(p.candidates(p.To)) > 0 {
			refusal = check(ctx)
		}
		p.show(refusal)
		return refusal == nil, nil
	})
	return cmp.Or(err, refusal)
}

// checkOperations returns a refusal during a long operation, and postpones the work that could follow it.
func (p *preparation) checkOperations(ctx context.Context) error {
	list, err := p.listOperations(ctx)
	if err != nil {
		return api.Refused(api.LongOperationName, "the master could not be checked for large writes and DDL: "+err.Error(),
			"try again, or skip the check with 'phxsql switchover --accept "+api.LongOperationName+"'").Because(err)
	}
	onlyEvents := !slices.ContainsFunc(list, func(o api.LongOperation) bool { return !o.IsEvent() })
	changed := p.postponesEvents.Swap(onlyEvents) != onlyEvents
	if changed || !onlyEvents {
		p.postpone(ctx, list)
	}
	if len(list) > 0 && !p.awaited.Swap(true) {
		p.o.Logger.Info("switchover waits for long operations", "sessions", len(list))
	}
	return api.RefuseLongOperations(list)
}

func (p *preparation) listOperations(ctx context.Context) ([]api.LongOperation, error) {
	if p.AcceptLongOperation {
		return nil, nil
	}
	return p.o.Clients.LongOperations(ctx)
}

func (c *Coordinator) checkRows(target paxos.NodeID) error {
	if refusal := c.o.Unverified(target); refusal != nil {
		return refusal
	}
	return nil
}

// awaitApplied gives a candidate time to apply the long operations. The next stage would throttle all writers meanwhile.
func (p *preparation) awaitApplied(ctx context.Context) {
	through := p.o.Chosen()
	_ = p.awaitConsent(ctx, func(context.Context) error { // the next stage judges the remaining lag
		for _, id := range p.candidates(p.To) {
			if an, _ := p.o.Peers.Alive(id); an.Member.Log.Applied >= through {
				return nil
			}
		}
		return errors.New("the target is applying a large write or DDL")
	})
}

// veto returns the function for control.SwitchRequest.Veto. A switchover that has already cost a session ends
// the long operations, so that the next attempt does not cost another. It never accepts unverified
// data.
func (p *preparation) veto() func(ctx context.Context, target paxos.NodeID, last bool) error {
	began := time.Now()
	return func(ctx context.Context, target paxos.NodeID, last bool) error {
		if last { // if the time runs out, the switchover fails instead of the sessions
			p.o.Clients.AwaitDepartures(ctx)
		}
		var refusal error
		if p.NoInterrupt && last {
			refusal = p.o.Clients.Foresee(ctx, proxy.Forecast{Target: uint64(target), Wait: lastLook, Final: true}).Refusal()
		}
		refusal = cmp.Or(p.checkOperations(ctx), refusal)
		if refusal != nil && !p.NoInterrupt && p.o.Clients.AnyHarmed(ctx, began) {
			refusal = nil
		}
		if !last { // later, the clients have already paid for the switchover
			refusal = cmp.Or(p.canceled(), refusal)
		}
		refusal = cmp.Or(refusal, p.checkRows(target))
		if refusal != nil {
			return refusal
		}
		if unverified := p.o.VerifyChanges(ctx, target); unverified != nil {
			return unverified
		}
		p.o.Clients.NoteInterrupted(ctx, last)
		return nil
	}
}

// retries reports whether the switchover returns to this stage after an attempt has failed.
func (p *preparation) retries(failure error) bool {
	repairing := slices.ContainsFunc(p.o.Peers.All(peers.AliveFor), func(an peers.Announcement) bool { return an.Repairing })
	name := api.ToError(failure).Name
	// A verification can take the remaining candidates out of service just before an attempt.
	withdrawn := name == "no_target" && repairing && len(p.candidates(p.To)) > 0
	if name == consistency.UnverifiedName || (name == "target_lost" && repairing) || withdrawn {
		return time.Now().Before(p.verifyBy)
	}
	return name == api.LongOperationName && time.Now().Before(p.deadline)
}
