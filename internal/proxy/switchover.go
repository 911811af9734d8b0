package proxy

import (
	"context"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// A drain stops all clients until the last session has left. A switchover therefore first gives the
// sessions their time to finish while the others work. The drain does not wait again for those that have
// not finished, the overdue sessions.

// switchoverPlan is what PrepareSwitchover passes on to DrainForSwitchover.
type switchoverPlan struct {
	wait    time.Duration // how long a session may take to finish
	longest time.Duration // how long the slowest session has taken that did finish
	// lastAdmission is the time after which a new transaction may not finish before the drain is ended.
	lastAdmission time.Time
	// working holds drainer.finished of the sessions that were in a transaction or command at the beginning.
	working map[*session]uint32
}

// unfinished reports whether a session is still in the transaction or command that PrepareSwitchover has found.
// The caller holds mu.
func (p *switchoverPlan) unfinished(s *session) bool {
	finished, found := p.working[s]
	return found && finished == s.drainer.finished
}

// PrepareSwitchover is the part of a switchover that stops no client. It waits up to the given time for the
// current transactions and statements to end, and for locks and temporary tables to be released. It then
// lets idle sessions leave, and reports whether there was anything to do. The deadline of ctx must not be
// later than that of the drain.
func (p *Proxy) PrepareSwitchover(ctx context.Context, wait time.Duration) bool {
	plan := &switchoverPlan{wait: wait, working: map[*session]uint32{}}
	if deadline, ok := ctx.Deadline(); ok {
		plan.lastAdmission = deadline.Add(-wait / 2)
	}
	marked := p.rw.markUnfinished(plan)
	p.plan.Store(plan)
	if len(marked) > 0 {
		p.log.Info("waiting for sessions before the drain", "sessions", len(marked))
	}
	pending := slices.Clone(marked)
	for began := time.Now(); len(pending) > 0 && time.Since(began) < wait && await(nil, ctx.Done(), sweepInterval); {
		before := len(pending)
		pending = slices.DeleteFunc(pending, func(s *session) bool { return s.drainer.hasFinished(plan, time.Since(began) > wait/2) })
		if len(pending) < before {
			plan.longest = time.Since(began)
		}
	}
	for _, s := range marked {
		s.drainer.stay()
	}
	return p.DetachIdle(ctx) > 0 || len(marked) > 0
}

// markUnfinished marks and returns the sessions that could not leave the local server now.
func (pt *port) markUnfinished(plan *switchoverPlan) (pending []*session) {
	inventories := pt.proxy.inspections.all()
	for _, s := range pt.all() {
		s.mu.Lock()
		d := &s.drainer
		parsed := d.counts() && s.handshake.Phase == protocol.PhaseCommand && !s.readsBinaryLog()
		if parsed && time.Since(s.accepted) > departureTime { // a login that is under way must not get its place
			pt.proxy.reserve(s.describeClient())
		}
		if parsed && d.working() {
			plan.working[s] = d.finished
		}
		d.holding = parsed && inventories[s.handshake.Greeting.Connection].HoldsResources()
		if plan.unfinished(s) || d.holding {
			pending = append(pending, s)
		}
		s.mu.Unlock()
	}
	return pending
}

func (d *drainer) inTransaction() bool {
	return d.s.conversation.Status()&wire.StatusInTransaction != 0
}

// working reports whether a transaction is open or a command is running. The caller holds mu.
func (d *drainer) working() bool { return d.inTransaction() || d.s.conversation.ClientBusy() }

// noteResponse is called at the end of each response to the client. The caller holds mu.
func (d *drainer) noteResponse() {
	if d.inTransaction() && !d.s.conversation.TransactionUntouched() {
		d.admitted = false
	} else {
		d.finished++
	}
}

// hasFinished reports whether the reason for which markUnfinished has marked the session is gone. A session that
// holds resources, or is late, tries to leave. Only that notices a brief release, or a transaction that an
// error has ended.
func (d *drainer) hasFinished(plan *switchoverPlan, late bool) bool {
	s := d.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if !d.counts() || (!plan.unfinished(s) && !d.holding) {
		return true
	}
	if d.holding || late {
		d.early = true
		s.port.proxy.reserve(s.describeClient())
		d.sweep(s.port.proxy.opt.DrainGrace)
	}
	return false
}

// DrainForSwitchover is like Drain, but follows PrepareSwitchover. It neither waits for overdue sessions nor
// counts them, and it admits the connections that open transactions may be waiting for; see stragglers.
func (p *Proxy) DrainForSwitchover(ctx context.Context) (left int, err error) {
	plan := p.plan.Swap(nil)
	if plan == nil {
		return p.Drain(ctx)
	}
	w := newStragglers(p.rw, *plan)
	defer w.endAdmission()
	return p.drain(ctx, w.awaited)
}

// AwaitDepartures returns true when no session of this node's clients is still saving its state for
// a drain, or has yet to begin. Only a slow machine leaves such sessions at the end of a drain.
func (p *Proxy) AwaitDepartures(ctx context.Context) bool {
	for sessions := p.rw.all(); ; {
		sessions = slices.DeleteFunc(sessions, func(s *session) bool { return !s.drainer.isDeparting() })
		if len(sessions) == 0 || !await(nil, ctx.Done(), sweepInterval) {
			return len(sessions) == 0
		}
	}
}

// isDeparting also lets the session go on, because the drain may no longer sweep.
func (d *drainer) isDeparting() bool {
	s := d.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.migration.applies() || s.migration.stage != attached {
		return s.ending == nil && s.migration.stage == capturing
	}
	if !d.active() || s.handshake.Phase != protocol.PhaseCommand || d.closing != nil || d.working() || s.needsServer() || d.stayedAt == d.finished+1 {
		return false
	}
	d.sweep(s.port.proxy.opt.DrainGrace)
	return true
}
