package proxy

import (
	"cmp"
	"errors"
	"time"

	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/state"
)

// Some state is not in any response. If the client stays idle, the proxy asks the server, so that a failover finds it known:
//
//   - The defaults of a new or reset connection, which a pool can leave unused for hours.
//   - Settings that a statement has changed without a report.
//   - Whether a failed CALL has begun or ended a transaction, because an ERR packet has no status flags.
//   - The user variables that stored programs have assigned, by name or as OUT parameters.

const (
	// unusedDelay is how long the proxy waits for the first statement.
	unusedDelay = 100 * time.Millisecond
	// idleDelay is how long it waits after any other statement.
	idleDelay = 250 * time.Millisecond
)

// noteUnknownState is the observer that schedules these questions, except for variables that programs name. The caller holds mu.
func (s *session) noteUnknownState(e commandEnd) {
	switch d := &s.dispatcher; {
	case d.state.LacksDefaults(), d.state.LacksSettings():
		if s.stages.idle == nil { // pings must not postpone it
			s.askAfter(unusedDelay)
		}
	case e.response.Code != 0 && d.command.LeavesTransactionInDoubt(), d.command.PassedVariables():
		s.askAfter(idleDelay)
	}
}

// saveVariables is the stage that schedules the question for variables that programs name. It also asks it
// for a session that is never idle.
func (d *dispatcher) saveVariables() result {
	s, programs := d.s, d.s.port.proxy.opt.Programs
	if !d.command.SetsVariablesIndirectly(programs) {
		return next()
	}
	d.askLater()
	if !d.command.SavesVariablesFirst(programs) {
		return next()
	}
	socket.HandOff(s.socket)
	return nextUnless(d.saveOrAskLater())
}

// askAfter schedules askIfIdle. The caller holds mu.
func (s *session) askAfter(delay time.Duration) {
	switch {
	case !s.migration.applies(), s.migration.stage == detached:
	case s.stages.idle == nil:
		s.stages.idle = time.AfterFunc(delay, s.askIfIdle)
	default:
		s.stages.idle.Reset(delay)
	}
}

func (s *session) askIfIdle() {
	d := &s.dispatcher
	s.mu.Lock()
	s.stages.idle = nil
	if !s.migration.applies() || !d.ready() || s.needsServer() {
		s.askAfter(idleDelay)
		s.mu.Unlock()
		return
	}
	d.acquire()
	quiet := time.Since(started) - d.sentTime
	s.mu.Unlock()
	err := s.confine(func() error { return d.askForUnknownState(quiet) })
	s.mu.Lock()
	s.stages.replay.open = s.stages.replay.open && d.state.HasLiveTransaction()
	s.mu.Unlock()
	d.release(err)
}

// askForUnknownState gets the time since the last command was sent.
func (d *dispatcher) askForUnknownState(quiet time.Duration) error {
	switch {
	case d.state.LacksDefaults(), d.state.LacksSettings():
		return d.state.Track(d)
	case d.command.LeavesTransactionInDoubt():
		return state.UnlessRefused(d.state.Refresh(d))
	case !d.state.SavesVariablesWhenIdle(d.s.port.proxy.opt.Programs):
		return d.state.SaveArguments(d)
	case quiet < idleDelay/2:
		d.askLater()
	default:
		return cmp.Or(d.state.SaveArguments(d), d.saveOrAskLater())
	}
	return nil
}

func (d *dispatcher) saveOrAskLater() error {
	err := d.state.SaveVariables(d, d.s.port.proxy.opt.Programs)
	if errors.Is(err, state.ErrCatalogLate) {
		d.askLater()
		return nil
	}
	return err
}

func (d *dispatcher) askLater() {
	d.s.mu.Lock()
	defer d.s.mu.Unlock()
	d.s.askAfter(idleDelay)
}
