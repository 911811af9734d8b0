package proxy

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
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
	s.mu.Lock()
	began, yields := time.Now(), s.port.rw && s.migration.stage == attached && !s.drainer.active()
	s.mu.Unlock()
	var err error
	if s.viaMember {
		err = d.requestPermits(throttling, yields)
	} else {
		err = d.takePermits(&d.s.stages.rules.permits.held, throttling, yields)
	}
	if e, ok := errors.AsType[*wire.Error](err); ok && e.Code == codeYield {
		return errDetached
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil && s.canceledSince(began) {
		return &errKilled
	}
	return err
}

// canceledSince reports whether a statement that has been waiting since the given time must be dropped,
// because its client has disconnected or has sent KILL QUERY. The proxy must check this itself: the
// server has not received the statement yet, and ignores KILL QUERY for an idle session. The caller
// holds mu.
func (s *session) canceledSince(began time.Time) bool {
	return (s.kill.queries > 0 && s.kill.announced.After(began)) || s.stages.rules.killedAt.After(began) ||
		(time.Since(began) > RuleInterval && hungUp(s.socket))
}

// takePermits waits until the given rules admit the statement on this node. It stores the acquired
// permits in *into, which the session's mu guards. If the flag "yields" is true, a drain ends the
// wait, so that waiting statements do not delay a switchover.
func (d *dispatcher) takePermits(into *[]limit.Permit, rules []*limit.Active, yields bool) (err error) {
	s := d.s
	var taken []limit.Permit
	began, canceled := time.Now(), false
	for _, r := range rules { // all sessions take permits in the order of the rules' names
		var permit limit.Permit
		permit, err = r.Acquire(&s.stages.rules.permits.client, func() bool {
			socket.HandOff(s.socket)
			s.mu.Lock()
			defer s.mu.Unlock()
			canceled = s.canceledSince(began)
			return canceled || !d.connected() || (yields && s.drainer.active())
		})
		if err == nil && r.Concurrency > 0 {
			taken = append(taken, permit)
		}
		switch now := s.port.proxy.rules.Load().Find(r.Name); {
		case canceled:
			err = &errKilled
		case err != nil:
			err = permitError(r, err)
		case now != nil: // the rule may have been replaced during the wait
			_, err = refuseByRule([]*limit.Active{now})
		}
		if err != nil {
			break
		}
	}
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

func permitError(r *limit.Active, err error) *wire.Error {
	switch {
	case errors.Is(err, limit.ErrRate):
		return ruleError(wire.CodeUserLimit, stateInvalid, r, fmt.Sprintf("limits such statements to %g per second", r.Rate))
	case errors.Is(err, limit.ErrConcurrency):
		return ruleError(wire.CodeUserLimit, stateInvalid, r, fmt.Sprintf("limits such statements to %d at a time", r.Concurrency))
	}
	return new(failure(codeYield, stateLost, "the master is changing"))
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
	if r.Err != nil && r.Err.Code != wire.CodeUnknownCommand { // a master of an earlier release has no permits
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
	err := d.takePermits(lent, rules, payload[1] == 1)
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
