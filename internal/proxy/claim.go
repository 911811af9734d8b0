package proxy

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
)

// The client's node claims a session's named locks and its transaction in the next master's recovery phase; see
// recovery.go.

// claim is what a session has to claim. The session's mu guards it.
type claim struct {
	locks, transaction bool
	// These fields identify the connection that has held them. The position is 0 if nothing may be claimed.
	position    uint64
	connection  uint32
	clockOffset time.Duration // how far its server's clock was ahead of this node's
	// releasing is set until the client has learned of the release of a lock that was not reclaimed.
	releasing bool
}

func (c claim) pending() bool { return c.locks || c.transaction }

// claimInterval is how often AwaitClaims checks the sessions.
const claimInterval = 2 * time.Millisecond

// AwaitClaims returns when no session of this node has a claim from before the given epoch, or when ctx ends.
func (p *Proxy) AwaitClaims(ctx context.Context, epoch uint64) {
	p.awaitSessions(ctx.Done(), func(s *session) bool { return s.hurryClaim(epoch).pending() })
}

// awaitSessions returns when each session has once been found not to be pending, or when the channel is closed.
func (p *Proxy) awaitSessions(canceled <-chan struct{}, pending func(*session) bool) {
	for sessions := p.rw.all(); ; {
		sessions = slices.DeleteFunc(sessions, func(s *session) bool { return !pending(s) })
		if len(sessions) == 0 || !await(nil, canceled, claimInterval) {
			return
		}
	}
}

// hurryClaim returns the session's claim from before the given epoch, if it has one. Such a session stops waiting for
// the old master.
func (s *session) hurryClaim(epoch uint64) claim {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := &s.migration
	if (!m.claim.pending() && !m.inBatchTransaction()) || s.ending != nil {
		return claim{}
	}
	position, _ := s.masterPosition()
	if m.stage != attached || (position != 0 && position < epoch && m.evict("another node is the master now")) {
		return m.claim
	}
	return claim{}
}

// recordClaim identifies the connection that the session is losing. The caller holds mu.
func (m *migration) recordClaim(position uint64) {
	s, c := m.s, &m.claim
	c.position, c.connection = position, s.handshake.Greeting.Connection
	c.clockOffset = 0
	if recovery := s.port.proxy.opt.Recovery; recovery != nil && c.transaction && s.target.Kind == RouteRemote {
		c.clockOffset = recovery.ClockOffset(s.target.Addr)
	}
}

// errClaimFailed means that the session can continue without its transaction, but only on another connection.
var errClaimFailed = errors.New("the claim has failed")

// restoreAndClaim recreates the session on the new server, with its named locks and if possible its transaction.
func (m *migration) restoreAndClaim() error {
	s, d := m.s, &m.s.dispatcher
	replay := s.stages.replay.plan(s)
	s.mu.Lock()
	m.claim.locks = d.state.HasNamedLocks() // the phase must not wait for a session that waits for its end
	m.claim.transaction = replay != nil && !s.stages.replay.transcript.Empty()
	claims := m.claim.pending()
	s.mu.Unlock()
	var epoch uint64
	if claims {
		var err error
		if epoch, err = m.beginClaim(); err != nil {
			return m.restoreUnclaimed(err)
		}
	}
	if replay == nil {
		return m.restoreWithLocks(m.restoreWithoutReplay, epoch, true)
	}
	if err := m.restoreWithLocks(replay.Restore, epoch, false); err != nil {
		s.stages.replay.giveUp(s, state.ReplayLate) // any other cause recurs on the next connection, and ends the session
		return errClaimFailed
	}
	return s.stages.replay.run(s, replay, epoch)
}

// restoreWithLocks restores the session and its named locks. The master confirms those at once, so that they do not
// depend on the replay that may follow.
func (m *migration) restoreWithLocks(restore func(state.Conn) error, epoch uint64, finishes bool) error {
	d := &m.s.dispatcher
	err := restore(d)
	if !d.state.HasNamedLocks() {
		return err
	}
	if err == nil {
		err = m.reclaimLocks()
	}
	if err == nil {
		err = d.stepClaim(epoch, finishes)
	}
	if errors.Is(err, state.ReplayLate) {
		return d.state.LockLost(lateForLocks)
	}
	return err
}

const lateForLocks = "other sessions may have had it since"

// restoreUnclaimed continues after a claim could not begin.
func (m *migration) restoreUnclaimed(err error) error {
	s, d := m.s, &m.s.dispatcher
	why, refused := errors.AsType[state.ReplayFailure](err)
	switch {
	case !refused:
		return err
	case d.state.HasNamedLocks():
		return d.state.LockLost(lateForLocks)
	}
	s.stages.replay.giveUp(s, why)
	return m.restoreWithoutReplay(d)
}

// beginClaim begins the claim in the only epoch in which the session can make it, and returns that epoch.
func (m *migration) beginClaim() (uint64, error) {
	s := m.s
	s.mu.Lock()
	c := m.claim
	killed := s.kill.mayHaveEnded(m.since.Sub(started)) || (s.interruption() != nil && s.kill.suspects(s.dispatcher.current.arrivedAt))
	s.mu.Unlock()
	switch {
	case !s.port.proxy.supportsClaims():
		return 0, state.ReplayOff
	case killed:
		return 0, state.ReplayInterrupted
	case c.position == 0:
		return 0, state.ReplayLate
	}
	ctx, cancel := s.context(s.port.proxy.opt.RecoveryTime)
	defer cancel()
	epoch, err := s.port.proxy.opt.Recovery.Successor(ctx, c.position, c.connection)
	if err != nil {
		return 0, state.ReplayLate
	}
	return epoch, s.dispatcher.stepClaim(epoch, false)
}

func (p *Proxy) supportsClaims() bool { return p.opt.Recovery != nil }

// checkState returns an Obstacle if the detached session cannot be recreated on another server.
func (m *migration) checkState() error {
	st := &m.s.dispatcher.state
	if (!st.HasNamedLocks() && !st.HasTemporaryTables()) || !m.s.port.proxy.supportsClaims() {
		return st.Check()
	}
	return st.CheckExcept(state.Claimed{NamedLocks: true, TemporaryTables: m.s.stages.replay.transcript.RecreatesTemporaryTables()})
}

// restoreWithoutReplay recreates the session, unless it has resources that only a replay could have recreated.
func (m *migration) restoreWithoutReplay(conn state.Conn) error {
	if err := m.checkState(); err != nil {
		return err
	}
	return m.s.dispatcher.state.Restore(conn)
}

// stepClaim begins, continues or finishes a claim on the master. It returns state.ReplayLate if the phase has ended.
// The epoch is 0 if the session needs no claim.
func (d *dispatcher) stepClaim(epoch uint64, finished bool) error {
	if epoch == 0 {
		return nil
	}
	if !d.s.viaMember {
		if !d.s.stepClaim(epoch, finished) {
			return state.ReplayLate
		}
		return nil
	}
	payload := binary.BigEndian.AppendUint64([]byte{protocol.ComClaim, 0}, epoch)
	if finished {
		payload[1] = 1
	}
	r, err := d.roundTrip(payload, nil)
	if err == nil && r.Err != nil {
		return state.ReplayLate
	}
	return err
}

// interruptedCommand returns the command that the old server has not answered, or nil.
func (m *migration) interruptedCommand() *state.Command {
	if m.s.interruption() == nil {
		return nil
	}
	return &m.s.dispatcher.command
}

func (m *migration) reclaimLocks() error {
	s, d := m.s, &m.s.dispatcher
	released, err := d.state.ReclaimLocks(d, m.interruptedCommand(), s.port.proxy.opt.Programs)
	s.mu.Lock()
	defer s.mu.Unlock()
	m.claim.releasing = released
	s.stages.holding.named = true
	return err
}

// confirmRelease is the stage that answers an interrupted RELEASE_LOCK, whose lock was not reclaimed.
func (d *dispatcher) confirmRelease() result {
	s := d.s
	s.mu.Lock()
	releasing := s.migration.claim.releasing
	s.mu.Unlock()
	if !releasing {
		return next()
	}
	r, err := d.roundTrip(d.payload, &d.command)
	if err != nil {
		return end(err)
	}
	d.command.ConfirmRelease(r)
	return end(d.respond(r.Packets()))
}

// settleRelease is the observer that ends a session whose client must believe that it still holds a lock that was
// not reclaimed.
func (s *session) settleRelease(e commandEnd) {
	m := &s.migration
	if m.claim.releasing && e.response.Code != 0 && s.ending == nil {
		s.conclude(m.failure(endCut, &state.Obstacle{Reason: state.Lock, Detail: "the release of its lock was interrupted"}))
		if s.server != nil {
			_ = s.server.SetDeadline(past)
		}
	}
	m.claim.releasing = false
}
