package proxy

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/lifecycle"
	"github.com/phxsql/phxsql/internal/proxy/outcome"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
)

// migrationStage is the state of a session's migration. A session can end in any stage.
//
//	attached ──drain──▶ capturing ──▶ detached ──login──▶ restoring ──▶ attached
//	    └────────server lost──────────▶  ▲ ◀──server lost────┘
type migrationStage uint8

const (
	attached  migrationStage = iota // the client's commands go to the server
	capturing                       // the proxy reads the session state from the old master
	detached                        // the session waits for a master and logs in there
	restoring                       // the proxy recreates the session state on the new master
)

var transitions = [...][]migrationStage{
	attached:  {capturing, detached},
	capturing: {detached},
	detached:  {detached, restoring},
	restoring: {detached, attached},
}

// migration moves a session of the read-write port to another master. The node that the client is
// connected to performs the migration. The session's mu guards the fields.
type migration struct {
	s     *session
	since time.Time // when the session last left the attached stage
	claim claim
	wait  migrationWait
	serve func() // continues a deferred migration

	// closedByServer is set if the old server has closed the connection. If that server is still
	// the master, the disconnect was deliberate (KILL, wait_timeout), and the session must not be
	// reconnected.
	closedByServer bool
	handedOff      bool // the session has saved its state and left the old server for a switchover
	priority       priority
	stage          migrationStage
	epoch          uint64 // a log position within the old master's epoch; 0 if unknown
	left           uint64 // the same, but also set at a switchover; see Outcome
	version        uint64 // version of the route by which the session was connected to the old server
}

func (m *migration) enter(next migrationStage) {
	if !slices.Contains(transitions[m.stage], next) {
		panic(fmt.Sprintf("proxy: migration from stage %d to %d", m.stage, next))
	}
	if m.stage == attached {
		m.since = time.Now()
		m.wait = migrationWait{}
		m.handedOff = next == capturing
	}
	if next == attached {
		m.priority = undecided
		m.claim.position = 0
		m.claim.leaveQueue()
	}
	m.stage = next
	m.s.changed.Broadcast()
}

// inProgress reports whether the session is detached from its server and is waiting for a new one.
func (m *migration) inProgress() bool {
	m.s.mu.Lock()
	defer m.s.mu.Unlock()
	return m.stage == detached && m.s.ending == nil
}

// applies reports whether this node is responsible for migrating the session. The caller holds mu.
func (m *migration) applies() bool {
	s := m.s
	return s.port.rw && !s.isForwarded() && s.ending == nil && !s.inbound.eof && !s.conversation.Ending() && !s.stages.stream.independent &&
		((s.handshake.Track && s.handshake.Phase == protocol.PhaseCommand) || s.handshake.Resumable())
}

// detach closes the server's connection. The caller holds mu.
func (m *migration) detach() {
	s := m.s
	if m.stage == attached || m.stage == capturing {
		m.left = s.epochPosition()
	}
	s.closeServer()
	s.server = nil
	s.conversation = protocol.Conversation{}
	s.position = 0
	s.leaveServer()
	m.enter(detached)
}

// handOff detaches the session from a master that is being drained, if the session is ready to
// migrate. It first reads the session's state from that master. It returns errDetached if the
// session was detached. The caller has acquired the dispatcher.
func (m *migration) handOff() error {
	s, d := m.s, &m.s.dispatcher
	inventory, err := m.examine()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !d.connected() {
		return errDetached
	}
	if o, ok := errors.AsType[*state.Obstacle](err); ok {
		s.drainer.postpone(o)
		return nil
	}
	if err != nil {
		return err
	}
	m.enter(capturing)
	m.claim.transaction = false // an empty transaction needs no replay
	s.mu.Unlock()
	err = s.confine(func() error { return d.state.Capture(d, inventory) })
	s.mu.Lock()
	if err == nil && d.connected() {
		m.detach()
	}
	return cmp.Or(err, errDetached)
}

// examine returns an Obstacle if the session cannot leave its server now. The inventory is nil if the proxy
// knows the session's resources without one, or if the server cannot list them.
func (m *migration) examine() (*state.Inventory, error) {
	s, d := m.s, &m.s.dispatcher
	programs := s.port.proxy.opt.Programs
	if err := d.state.Settle(d); err != nil {
		return nil, err
	}
	socket.HandOff(s.socket)
	ctx, cancel := s.context(math.MaxInt64) // each of the following steps has its own timeout
	defer cancel()
	if d.state.KnowsResources(ctx, programs) {
		return nil, nil
	}
	inventory, err := s.port.proxy.inspections.inventory(s)
	if err != nil {
		return nil, err
	}
	obstacle := d.state.Review(ctx, inventory, programs)
	s.mu.Lock()
	m.claim.locks = d.state.HasNamedLocks()
	idle := !s.needsServer()
	s.mu.Unlock()
	if idle {
		err = d.state.Preserve(d)
	}
	return inventory, cmp.Or(err, obstacle)
}

// detachFromLost detaches the session from a lost server. It returns false if the session must end
// instead, for example if the replicated log cannot tell whether the running command has committed.
// The caller holds mu.
func (m *migration) detachFromLost() bool {
	s, c := m.s, &m.s.conversation
	if !m.applies() || s.stages.interception.responding || c.Streaming() {
		return false
	}
	position, current := s.masterPosition()
	if c.ClientBusy() {
		if !m.canResumeResponse() || !current || s.port.proxy.opt.Outcomes == nil {
			return false
		}
		seq, _ := c.ErrorSeq()
		connection := s.handshake.Greeting.Connection
		s.interruptAttempt(&interruption{
			seq: seq, begun: !c.Unanswered(),
			lost:   outcome.Lost{Epoch: position, After: max(position, s.dispatcher.sentAt), Connection: connection},
			server: ServerConnection{Addr: s.target.Addr, ID: connection, Opened: s.connected},
		})
		m.claim.transaction = m.claim.transaction || m.inBatchTransaction()
	}
	s.dispatcher.countLostServer()
	m.epoch = position
	if m.stage == attached {
		m.recordClaim(position)
	}
	m.detach()
	return true
}

// masterPosition returns a log position within the epoch of the session's master, or 0. The second result says
// that it covers the session's last response. The caller holds mu.
func (s *session) masterPosition() (position uint64, current bool) {
	if s.target.Kind == RouteRemote {
		return s.conversation.Upstream.Position, s.conversation.Upstream.Current
	}
	return s.position, s.position != 0
}

// epochPosition is like masterPosition, but estimates a position that is not known.
func (s *session) epochPosition() uint64 {
	position, _ := s.masterPosition()
	return cmp.Or(position, s.port.chosen(true))
}

// evict detaches the session from a server that is no longer the master. If the session cannot
// migrate, evict ends the session and returns false. The caller holds mu.
func (m *migration) evict(reason string) bool {
	m.s.noteLostStatement()
	switch {
	case m.detachFromLost():
		return true
	case m.s.wantsStream(): // it has no outcome that could be lost
		m.s.stop(ending{kind: endCut, reason: reason})
	case m.applies():
		m.fail(&state.Obstacle{Reason: state.UnknownOutcome, Detail: reason})
	case m.loseServerBeforeLogin():
		return true
	default:
		if m.s.port.rw && m.s.handshake.Phase == protocol.PhaseOpaque {
			m.s.recordHarm(true, whyOpaque)
		}
		m.s.stop(ending{kind: endCut, failure: outcomeUnknown(reason)})
	}
	return false
}

// awaitsCredentials reports whether a client of this node has been greeted, and can still log in at any master. The caller holds mu.
func (m *migration) awaitsCredentials() bool {
	s := m.s
	return s.port.rw && !s.isForwarded() && s.ending == nil && s.handshake.Phase == protocol.PhaseLogin
}

// loseServerBeforeLogin gives up a server whose greeting the client has not answered yet. All I/O with that server
// fails from now on, so the session migrates as soon as it has the client's credentials. It returns false for any
// other session. The caller holds mu.
func (m *migration) loseServerBeforeLogin() bool {
	s := m.s
	if !m.awaitsCredentials() {
		return false
	}
	_ = s.server.SetDeadline(past) // it fails only for a closed connection
	return true
}

// serverClosed handles the end of the server's stream.
func (m *migration) serverClosed() {
	s := m.s
	s.mu.Lock()
	defer s.mu.Unlock()
	stage := m.stage
	s.stages.holding.serverClosed = s.server != nil && s.ending == nil
	if !m.applies() {
		s.noteLostStatement()
	}
	switch {
	case s.server == nil, !s.port.rw:
	case m.applies():
		m.closedByServer = m.evict("the connection to the master is lost") && stage != restoring
		if m.closedByServer && s.interruption() != nil {
			s.interruption().closed = true
		}
	case s.handshake.Phase == protocol.PhaseAuth && !s.loginState.refused:
		s.stop(ending{kind: endCut, failure: notExecuted(errLoginLost.Error())})
	}
}

var errLoginLost = &state.Obstacle{Reason: state.Authentication, Detail: "the connection to the master was lost during the login"}

// fail ends a session that cannot migrate, and tells its client why. The caller holds mu.
func (m *migration) fail(err error) {
	if m.s.ending == nil {
		m.s.stop(m.failure(endCut, err))
	}
}

// failure adds a failed migration to the statistics, and returns how the session must end. The
// caller holds mu.
func (m *migration) failure(kind endKind, err error) ending {
	m.s.reportProtocolError(err)
	o, ok := errors.AsType[*state.Obstacle](err)
	if !ok {
		o = &state.Obstacle{Reason: state.Unavailable, Detail: err.Error()}
	}
	if (m.stage == attached || m.stage == capturing) && o.Reason != state.LostValue { // that reason follows an earlier change
		m.left = m.s.epochPosition()
	}
	m.s.port.proxy.count(Outcome{Left: m.left, Closed: o.Reason})
	m.s.stages.replay.countLoss(m.s, state.Loss{Why: state.ReplaySessionLost})
	m.s.recordHarm(true, o.Error())
	if m.s.dispatcher.current.State == lifecycle.Lost || m.s.continuesBatch() || m.s.conversation.ClientBusy() {
		return ending{kind: kind, failure: outcomeUnknown(o.Error())}
	}
	failure := notExecuted(o.Error())
	if o.Reason == state.LostValue {
		failure = valueLost(o.Error())
	}
	return ending{kind: kind, failure: failure, always: true, reported: m.s.errorDefeatsPoolCheck()}
}
