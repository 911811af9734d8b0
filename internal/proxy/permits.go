package proxy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/lifecycle"
	"github.com/phxsql/phxsql/internal/proxy/limit"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// permits holds a session's permits. A permit allows one statement to run under a rule's
// concurrency limit. A session that is forwarded to the master requests its permits from the
// master, with protocol.ComPermit. The master releases those permits when the session's connection
// closes.
type permits struct {
	held []limit.Permit // permits of this node, for the current command
	lent []limit.Permit // permits of this node that the forwarding member has requested for its command
	// upstream is set while the session holds permits of the master. It changes only under the session's mu.
	upstream atomic.Bool
	client   limit.Client // belongs to the goroutine that has acquired the dispatcher
}

const (
	// codeYield is the error code with which a master that is being drained rejects a statement
	// that is waiting for a permit. The client does not see the error: the proxy sends the
	// statement to the next master.
	codeYield = wire.CodeShutdown
)

// acquirePermits waits until the rate and concurrency limits of the given rules admit the current
// command. It returns errDetached if a drain or the loss of the server has ended the wait. The
// command must then be dispatched again.
func (d *dispatcher) acquirePermits(matched []*limit.Active) error {
	s := d.s
	throttling := slices.DeleteFunc(slices.Clone(matched), func(r *limit.Active) bool { return !r.Throttles() })
	if len(throttling) == 0 && !d.s.stages.rules.permits.upstream.Load() {
		return nil
	}
	reason := lifecycle.PermitDuringDrain
	s.mu.Lock()
	if s.port.rw && s.migration.stage == attached && !s.drainer.active() {
		reason = lifecycle.Permit
	}
	s.mu.Unlock()
	if !s.viaMember {
		return d.takePermits(&s.stages.rules.permits.held, throttling, reason)
	}
	err := d.hold(reason, func(ctx context.Context) error {
		stop := context.AfterFunc(ctx, s.interruptPermitRequest)
		defer stop()
		return d.requestPermits(throttling, reason == lifecycle.Permit)
	})
	if e, ok := errors.AsType[*wire.Error](err); ok && e.Code == codeYield {
		return errDetached
	}
	return err
}

// interruptPermitRequest ends the wait of a request for permits on the master.
func (s *session) interruptPermitRequest() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ending == nil && s.dispatcher.current.State == lifecycle.Held {
		s.startKill(true)
	}
}

// takePermits holds the current command until the given rules admit it on this node. It stores the acquired
// permits in *into, which the session's mu guards.
func (d *dispatcher) takePermits(into *[]limit.Permit, rules []*limit.Active, reason lifecycle.Reason) error {
	s := d.s
	var taken []limit.Permit
	err := d.hold(reason, func(ctx context.Context) (err error) {
		taken, err = s.awaitPermits(ctx, rules)
		return err
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	if !d.connected() {
		err = errDetached
	}
	*into = taken
	if err != nil {
		release(into)
	}
	return err
}

// awaitPermits returns the permits that it has acquired, also after an error.
func (s *session) awaitPermits(ctx context.Context, rules []*limit.Active) (taken []limit.Permit, err error) {
	for _, r := range rules { // all sessions take permits in the order of the rules' names
		permit, err := r.Acquire(ctx, &s.stages.rules.permits.client, func() { socket.HandOff(s.socket) })
		if err != nil {
			return taken, permitError(r, err)
		}
		if r.Concurrency > 0 {
			taken = append(taken, permit)
		}
		if now := s.port.proxy.rules.Load().Find(r.Name); now != nil { // the rule may have been replaced during the wait
			if _, err := refuseByRule([]*limit.Active{now}); err != nil {
				return taken, err
			}
		}
	}
	return taken, nil
}

func permitError(r *limit.Active, err error) error {
	switch {
	case errors.Is(err, limit.ErrRate):
		return ruleError(wire.CodeUserLimit, stateInvalid, r, fmt.Sprintf("limits such statements to %g per second", r.Rate))
	case errors.Is(err, limit.ErrConcurrency):
		return ruleError(wire.CodeUserLimit, stateInvalid, r, fmt.Sprintf("limits such statements to %d at a time", r.Concurrency))
	}
	return err
}

func release(permits *[]limit.Permit) {
	for _, p := range *permits {
		p.Release()
	}
	*permits = nil
}

// occupyPermit lets a command that began before a rule count toward that rule's concurrency. That is not possible
// while another member's connection is busy with the command. The caller holds mu.
func (s *session) occupyPermit(r *limit.Active) {
	held := &s.stages.rules.permits.held
	if r.Concurrency > 0 && !s.viaMember && !slices.ContainsFunc(*held, func(p limit.Permit) bool { return p.Of(r) }) {
		*held = append(*held, r.Occupy())
	}
}

// requestPermits asks the master's proxy for permission to run a statement under the given rules.
// The request also releases the permits that the session held before. If yields is set, a drain of
// the master ends the wait.
func (d *dispatcher) requestPermits(rules []*limit.Active, yields bool) error {
	payload := []byte{protocol.ComPermit, 0}
	if yields {
		payload[1] = 1
	}
	for _, r := range rules {
		payload = append(append(payload, r.Name...), 0)
	}
	r, err := d.roundTrip(payload, nil)
	if err != nil {
		return err
	}
	d.s.mu.Lock()
	defer d.s.mu.Unlock()
	d.s.stages.rules.permits.upstream.Store(r.Err == nil && d.connected() &&
		slices.ContainsFunc(rules, func(r *limit.Active) bool { return r.Concurrency > 0 }))
	if r.Err != nil {
		return r.Err
	}
	return nil
}

// lendPermits responds to protocol.ComPermit, with which a forwarding member requests permits for a
// session's next command.
func (d *dispatcher) lendPermits(payload []byte) error {
	s, lent := d.s, &d.s.stages.rules.permits.lent
	s.mu.Lock()
	release(lent)
	result := protocol.Result{Status: s.conversation.SessionStatus()}
	s.mu.Unlock()
	var rules []*limit.Active
	for name := range strings.SplitSeq(string(payload[2:]), "\x00") {
		if r := s.port.proxy.rules.Load().Find(name); r != nil {
			rules = append(rules, r)
		}
	}
	reason := lifecycle.PermitDuringDrain
	if payload[1] == 1 {
		reason = lifecycle.Permit
	}
	err := d.takePermits(lent, rules, reason)
	if errors.Is(err, errDetached) { // because of a drain; if the session has ended, respond sends nothing
		err = new(failure(codeYield, stateLost, "the master is changing"))
	}
	if e, ok := errors.AsType[*wire.Error](err); ok {
		return d.respond(wire.AppendError(nil, 1, *e))
	}
	if err != nil {
		return err
	}
	return d.respond(wire.AppendPacket(nil, 1, result.Append(nil)))
}

// releasePermits returns the permits of a command that has ended. The caller holds the session's mu.
func (d *dispatcher) releasePermits() {
	s, p := d.s, &d.s.stages.rules.permits
	release(&p.held)
	if s.server == nil || s.ending != nil {
		p.upstream.Store(false)
	}
	if p.upstream.Load() {
		go d.returnPermits()
	}
}

// returnPermits gives the session's permits back to the master as soon as no command is in
// progress. It does nothing if the permits have meanwhile been returned together with the client's
// next command.
func (d *dispatcher) returnPermits() {
	s, upstream := d.s, &d.s.stages.rules.permits.upstream
	s.mu.Lock()
	for s.ending == nil && upstream.Load() && !d.ready() {
		s.changed.Wait()
	}
	if s.ending != nil || !upstream.Load() {
		s.mu.Unlock()
		return
	}
	d.acquire()
	s.mu.Unlock()
	d.release(d.requestPermits(nil, false))
}
