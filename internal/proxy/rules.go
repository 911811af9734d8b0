package proxy

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/limit"
	"github.com/phxsql/phxsql/internal/proxy/state"
)

// The operator's statement rules (see package limit) refuse, throttle or time out matching
// statements. They are applied by the node that tracks a session's state, because only that node
// knows the default database and the text of each prepared statement. A concurrency limit is
// counted on the master for the read-write port, and on the local node for the read-only port; see
// permits.go. Statements that run too long, and idle transactions, are ended by Proxy.EnforceRules.

// The delay between consecutive refusals in one session doubles from minRefusalInterval up to
// maxRefusalInterval. Without the delay, clients that retry immediately would keep the node busy.
const minRefusalInterval, maxRefusalInterval = 50 * time.Millisecond, time.Second

// ruleState is a session's state for enforcing the operator's statement rules; see package limit.
// The session's mu guards it.
type ruleState struct {
	command   *limitedCommand // nil if no rule has examined the current command
	permits   permits
	refusedAt time.Time
	backoff   time.Duration // the time from refusedAt to the next refusal; 0 after an admitted statement
	idle      *idleWatch    // nil until a rule examines an idle transaction
	commands  uint64        // counts the commands other than COM_PING while there are rules
}

// current returns the record of the current command, and creates it if there is none.
func (r *ruleState) current() *limitedCommand {
	if r.command == nil {
		r.command = new(limitedCommand)
	}
	return r.command
}

// comparedWith returns the rules with which the current command was compared, if any.
func (r *ruleState) comparedWith() *limit.Set {
	if r.command == nil {
		return nil
	}
	return r.command.set
}

// interruption returns the error with which a rule ends the current command, if any.
func (r *ruleState) interruption() *wire.Error {
	if r.command == nil {
		return nil
	}
	return r.command.interruption
}

// limitedCommand records how the statement rules apply to the current command.
type limitedCommand struct {
	set     *limit.Set // the rules with which the command was compared
	matched []*limit.Active
	began   time.Time
	// overdue holds the rules whose timeout the command has exceeded. The list ensures that each
	// rule counts the command only once.
	overdue []*limit.Active
	// interruption is the error for the client, if a rule has decided to end the command.
	interruption  *wire.Error
	interruptedAt time.Time
	attempts      int // the number of times that the command has been interrupted
}

// Rules returns the rules in effect, or nil if there are none.
func (p *Proxy) Rules() *limit.Set { return p.rules.Load() }

// SetRules replaces the rules. It must not be called concurrently.
func (p *Proxy) SetRules(rules []limit.Rule) { p.rules.Replace(rules) }

func ruleError(code uint16, sqlState string, r *limit.Active, what string) *wire.Error {
	return new(failure(code, sqlState, fmt.Sprintf("the rule '%s' %s", r.Name, what)))
}

// match returns the rules for a command.
func (s *session) match(set *limit.Set, c *state.Command) []*limit.Active {
	return set.Match(limit.Command{
		User: s.handshake.Login.User, Databases: c.Schemas(), Text: c.Executed(), Mode: c.Mode, Programs: s.port.proxy.opt.Programs,
	})
}

// admit is the stage that waits until the rules allow the command to begin. It returns a *wire.Error if a rule
// refuses the command. Without rules, it does not lock anything.
func (r *ruleState) admit(d *dispatcher) error {
	c := &d.command
	s, set := d.s, d.s.port.proxy.rules.Load()
	if (set == nil && !r.permits.upstream.Load()) || c.Code() == wire.ComPing {
		return nil
	}
	s.mu.Lock()
	admitted := r.comparedWith() != nil // true if an already admitted command is dispatched again in a rewritten form
	r.commands++
	s.mu.Unlock()
	if admitted || (c.Code() != wire.ComQuery && c.Code() != wire.ComStmtExecute) {
		return nil
	}
	matched := s.match(set, c)
	refuser, err := refuseByRule(matched)
	if err == nil {
		err = d.acquirePermits(matched)
	}
	if now := s.port.proxy.rules.Load(); err == nil && now != set { // the rules have changed during the wait
		_, err = refuseByRule(s.match(now, c))
	}
	if errors.Is(err, errDetached) { // the command is dispatched again, and counted then
		return err
	}
	countMatches(matched, refuser)
	if err != nil {
		r.delayRefusal(s)
		// The session's previous query may have run on a follower. Restore that query's
		// FOUND_ROWS() and ROW_COUNT() on the master before the error is raised there. Restoring
		// them afterward would clear the error from the diagnostics area.
		return cmp.Or(d.state.CatchUp(d), err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	r.command = &limitedCommand{set: set, matched: matched, began: time.Now()}
	r.backoff = 0
	return nil
}

// countMatches counts a statement for its rules, except for the one that has refused it.
func countMatches(matched []*limit.Active, refuser *limit.Active) {
	for _, r := range matched {
		if r != refuser {
			r.Matched.Add(1)
		}
		if r.Refuse && r.CountOnly {
			r.Refused.Add(1)
		}
	}
}

// refuseByRule returns the first rule that refuses statements, if any, and its error. It counts the statement as
// matched and refused, because a rule that was changed during the statement's wait has not counted it yet.
func refuseByRule(rules []*limit.Active) (*limit.Active, error) {
	for _, r := range rules {
		if r.Refuse && !r.CountOnly {
			r.Matched.Add(1)
			r.Refused.Add(1)
			return r, ruleError(wire.CodeUserLimit, stateInvalid, r, "refuses this statement")
		}
	}
	return nil, nil
}

func (r *ruleState) delayRefusal(s *session) {
	if delay := r.backoff - time.Since(r.refusedAt); delay > 0 {
		socket.HandOff(s.socket)
		await(nil, s.done, delay)
		r.backoff = min(2*r.backoff, maxRefusalInterval)
	}
	r.refusedAt, r.backoff = time.Now(), max(r.backoff, minRefusalInterval)
}

// killUnwatchedCommand is called when a session ends. The server could go on with the session's command, beyond
// the reach of the rules, so the command is killed if a rule limits it. The caller holds mu.
func (r *ruleState) killUnwatchedCommand(s *session) {
	c := r.command
	if c == nil || s.ending.kind != endClosed || !s.conversation.ClientBusy() {
		return
	}
	if slices.ContainsFunc(c.matched, func(r *limit.Active) bool { return !r.CountOnly && (r.Concurrency > 0 || r.Timeout > 0) }) {
		s.startKill(false)
	}
}

// end is the observer that releases what the rules have granted to the command.
func (r *ruleState) end(s *session) {
	if s.ending != nil {
		r.killUnwatchedCommand(s)
	}
	if r.command != nil || r.permits.held != nil || r.permits.upstream.Load() {
		r.command = nil
		s.dispatcher.releasePermits()
	}
}
