package proxy

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/limit"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// RuleInterval is how often EnforceRules must be called while there are rules. It is the precision of
// their time limits.
const RuleInterval = 50 * time.Millisecond

// killRetryInterval is the time after which KILL QUERY is repeated. Repeating it is necessary because
// the server ignores a KILL QUERY that arrives before the statement has begun.
const killRetryInterval = 500 * time.Millisecond

// maxAttempts is how many times the proxy sends KILL QUERY for one command before it closes the
// session instead. KILL QUERY can fail repeatedly, because it has no effect while the server is
// waiting for the client, and a stored program can ignore it. The session is closed only if the command cannot have
// committed. Such a command either changes no data, or is a LOAD DATA LOCAL that is still waiting for its file.
const maxAttempts = 6

// idleWatch measures how long a session has been idle in a transaction.
type idleWatch struct {
	commands uint64 // the value of ruleState.commands during this idle period
	since    time.Time
	counted  []*limit.Active // the rules that have already counted this idle period
	// refreshed is set once the server has been asked whether the transaction holds locks.
	refreshed bool
}

// sweepState is what EnforceRules remembers between its calls.
type sweepState struct {
	set *limit.Set
	// unsettled holds the sessions that the next call of EnforceRules must check, even if no rule
	// has a time limit. In each of these sessions, the current command is being interrupted, or may
	// have begun before the current rules took effect.
	unsettled []*session
}

// EnforceRules ends the statements and the idle transactions that have exceeded a rule's time
// limit. It also ends queries that were already running when a rule was added, if the rule would
// not have admitted them. It must not be called concurrently.
func (p *Proxy) EnforceRules() {
	set, sessions := p.rules.Load(), p.swept.unsettled
	if set == nil {
		p.swept = sweepState{}
		return
	}
	if set != p.swept.set || set.HasTimeLimits() {
		sessions = slices.Concat(p.rw.all(), p.ro.all())
	}
	w := sweep{set: set, now: time.Now(), spared: map[*limit.Active]int{}}
	p.swept = sweepState{set: set}
	for _, s := range sessions {
		s.mu.Lock()
		settled := true
		s.confineLocked(func() { settled = w.check(s) })
		if !settled {
			p.swept.unsettled = append(p.swept.unsettled, s)
		}
		s.mu.Unlock()
	}
}

// sweep is one pass over the sessions. Its methods are called with the session's mu held.
type sweep struct {
	set    *limit.Set
	now    time.Time
	spared map[*limit.Active]int // for each new rule, the number of running queries that were allowed to continue
}

// check enforces the statement rules on a session. It returns false if the next call of
// EnforceRules must check this session again, regardless of whether any rule has a time limit.
func (w *sweep) check(s *session) (settled bool) {
	d := &s.dispatcher
	switch {
	case s.ending != nil, s.handshake.Phase != protocol.PhaseCommand, !s.role.tracksState():
		return true
	case s.split.running, s.conversation.ClientBusy() && (d.last == wire.ComQuery || d.last == wire.ComStmtExecute):
		w.running(s)
	case d.ready() && !s.needsServer():
		w.idle(s)
		return true
	}
	return s.stages.rules.comparedWith() == w.set && s.stages.rules.interruption() == nil
}

func (w *sweep) running(s *session) {
	c := s.stages.rules.current()
	if c.set != w.set && s.port.proxy.rules.Load() == w.set {
		w.adopt(s)
	}
	for _, r := range c.matched {
		if r.Timeout == 0 || w.now.Sub(c.began) < r.Timeout || slices.Contains(c.overdue, r) || c.interruption != nil {
			continue
		}
		c.overdue = append(c.overdue, r)
		r.Ended.Add(1)
		if !r.CountOnly {
			c.interruption = ruleError(wire.CodeQueryTimeout, stateGeneral, r, fmt.Sprintf("has ended the statement after %v", r.Timeout))
		}
	}
	if c.interruption != nil && !s.kill.delivering && w.now.Sub(c.interruptedAt) >= killRetryInterval {
		c.interruptedAt = w.now
		s.interruptCommand(c.interruption)
	}
}

// adopt applies changed rules to a command that is already running. It marks a read-only query to
// be interrupted if a new rule would not have admitted that query. A write is never ended here,
// because rolling it back can take longer than completing it.
func (w *sweep) adopt(s *session) {
	d, c := &s.dispatcher, s.stages.rules.current()
	before := c.matched
	if c.set == nil {
		c.began = w.now
	}
	c.set, c.matched = w.set, s.match(w.set, &d.command)
	for _, r := range c.matched {
		if slices.Contains(before, r) {
			continue
		}
		r.Matched.Add(1)
		w.spared[r]++
		if w.spared[r] > maxSurvivors(r) && c.interruption == nil && d.command.HasNothingToRollBack(s.port.proxy.opt.Programs) {
			r.Ended.Add(1)
			if !r.CountOnly {
				c.interruption = ruleError(wire.CodeUserLimit, stateInvalid, r, "has ended this query, which began before the rule")
			}
		}
		s.occupyPermit(r)
	}
}

// maxSurvivors returns how many running statements may continue on this node when rule r is added.
// Only statements that match r count.
func maxSurvivors(r *limit.Active) int {
	n := math.MaxInt
	if r.Refuse {
		n = 0
	}
	if r.Concurrency > 0 {
		n = min(n, r.Concurrency)
	}
	if r.Rate > 0 {
		n = min(n, int(math.Ceil(r.Rate)))
	}
	return n
}

// interruptCommand ends the running command, so that its client gets the error e. A write that has
// reached its commit cannot be interrupted, and succeeds. The caller holds mu.
func (s *session) interruptCommand(e *wire.Error) {
	d := &s.dispatcher
	programs := s.port.proxy.opt.Programs
	queryOnly := true
	c := s.stages.rules.current()
	c.attempts++
	switch {
	case s.split.running:
		s.split.dropLink()
	case d.command.HidesInterruption(programs):
		queryOnly = false
		s.stop(ending{kind: endClosed, failure: outcomeUnknown(strings.TrimPrefix(e.Message, "phxsql: "))})
	case c.attempts > maxAttempts && (s.conversation.AwaitsFile() || d.command.HasNothingToRollBack(programs)):
		queryOnly = false
		s.stop(ending{kind: endClosed, failure: *e})
	default:
		s.conversation.Interrupted(e, d.command.OnlyReads(programs))
	}
	s.startKill(queryOnly)
}

func (w *sweep) idle(s *session) {
	d, rules := &s.dispatcher, &s.stages.rules
	holds, certain := d.state.HoldsTransactionLocks()
	if !holds && certain {
		return
	}
	if rules.idle == nil || rules.idle.commands != rules.commands {
		rules.idle = &idleWatch{commands: rules.commands, since: w.now}
	}
	idle := rules.idle
	for _, r := range w.set.All() {
		if r.IdleTransaction == 0 || w.now.Sub(idle.since) < r.IdleTransaction || slices.Contains(idle.counted, r) ||
			!r.MatchesSession(s.handshake.Login.User, d.state.Schema()) || !s.inbound.quiet() {
			continue
		}
		if !certain && !idle.refreshed {
			idle.refreshed = true
			d.acquire()
			go func() { d.release(d.state.Refresh(d)) }()
			return
		}
		idle.counted = append(idle.counted, r)
		if !holds {
			continue
		}
		r.Ended.Add(1)
		if !r.CountOnly {
			s.stop(ending{kind: endClosed, always: true, failure: *ruleError(wire.CodeIdleTimeout, stateGeneral, r,
				fmt.Sprintf("has closed the session and rolled back its transaction, which was idle for %v", r.IdleTransaction))})
			return
		}
	}
}
