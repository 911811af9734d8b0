package proxy

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/proxy/order"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
)

// The client's node claims a session's named locks and its transaction in the next master's recovery phase; see
// recovery.go.

// claim is what a session has to claim. The session's mu guards it.
type claim struct {
	locks, transaction bool
	began              time.Time     // see order.Claim
	ticket             *order.Ticket // set from the first attempt to connect until the end of the claim
	// These fields identify the connection that has held them. The position is 0 if nothing may be claimed.
	position    uint64
	connection  uint32
	clockOffset time.Duration // how far its server's clock was ahead of this node's
	// releasing is set until the client has learned of the release of a lock that was not reclaimed.
	releasing bool
}

func (c claim) pending() bool { return c.locks || c.transaction }

// queueClaim gives the session a ticket and returns it, or returns nil if the session has nothing
// to claim.
func (m *migration) queueClaim() *order.Ticket {
	m.s.mu.Lock()
	defer m.s.mu.Unlock()
	c := &m.claim
	c.leaveQueue()
	if !c.pending() || c.position == 0 || m.s.ending != nil {
		return nil
	}
	queued := order.Claim{Locks: c.locks}
	if c.transaction {
		queued.Began = c.began
	}
	c.ticket = m.s.port.claims.Enter(queued)
	return c.ticket
}

func (c *claim) leaveQueue() {
	if c.ticket != nil {
		c.ticket.Leave()
		c.ticket = nil
	}
}

// hasMissedPhase reports whether another session's claim has shown that this one is late.
func (m *migration) hasMissedPhase() bool {
	m.s.mu.Lock()
	defer m.s.mu.Unlock()
	return m.claim.pending() && m.claim.position != 0 && m.claim.position < m.s.port.proxy.replays.missedEpoch.Load()
}

// dropLateClaim spares the master the login of a session that has missed the phase, because the
// other clients are waiting. It returns an Obstacle if the session must end. The caller has
// acquired the dispatcher.
func (m *migration) dropLateClaim() error {
	s, st := m.s, &m.s.dispatcher.state
	if !m.hasMissedPhase() {
		return nil
	}
	s.mu.Lock()
	m.claim.leaveQueue()
	m.claim.position = 0
	interrupted := s.interruption() != nil // its transaction may have committed
	if !interrupted {
		m.priority = undecided
	}
	s.mu.Unlock()
	if !interrupted && st.HasLiveTransaction() {
		s.stages.replay.giveUp(s, state.ReplayLate)
	}
	if st.HasNamedLocks() {
		return st.LockLost(lateForLocks)
	}
	return nil
}

// claimInterval is how often AwaitClaims checks the sessions.
const claimInterval = 2 * time.Millisecond

// AwaitClaims returns when no session of this node has a claim from before the given epoch, or when ctx ends.
func (p *Proxy) AwaitClaims(ctx context.Context, epoch uint64) {
	done := func(s *session) bool { return !s.hurryClaim(epoch).pending() }
	for sessions := slices.DeleteFunc(p.rw.all(), done); len(sessions) > 0; {
		if done(sessions[0]) {
			sessions = sessions[1:]
		} else if !await(nil, ctx.Done(), claimInterval) {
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
	var in claimPhase
	if claims {
		var err error
		if in, err = m.beginClaim(); err != nil {
			return m.restoreUnclaimed(err)
		}
	}
	if replay != nil && claims && s.stages.replay.transcript.TooSlow(in.stallTimeout) {
		s.stages.replay.giveUp(s, state.ReplayLimit)
		replay = nil
	}
	if replay == nil {
		return m.restoreWithLocks(m.restoreWithoutReplay, in, true)
	}
	if err := m.restoreWithLocks(replay.Restore, in, false); err != nil {
		s.stages.replay.giveUp(s, state.ReplayLate) // any other cause recurs on the next connection, and ends the session
		return errClaimFailed
	}
	return s.stages.replay.run(s, replay, in)
}

// claimPhase is the recovery phase as a claim sees it. The epoch is 0 if the session needs no
// claim.
type claimPhase struct {
	epoch        uint64
	stallTimeout time.Duration // see phaseLimits
	ticket       *order.Ticket
}

// claimConn implements state.ClaimConn.
type claimConn struct {
	*dispatcher
	epoch uint64
}

func (c claimConn) Epoch() uint64 { return c.epoch }

func (c claimConn) AskGeneration() (uint64, error) {
	if !c.s.viaMember {
		return c.copiedGeneration(), nil
	}
	answer, err := c.askMaster(c.epoch, false)
	return answer.generation, err
}

// restoreWithLocks restores the session and its named locks. The master confirms those at once, so that they do not
// depend on the replay that may follow.
func (m *migration) restoreWithLocks(restore func(state.Conn) error, in claimPhase, finishes bool) error {
	s, d := m.s, &m.s.dispatcher
	var conn state.Conn = d
	if in.epoch != 0 {
		conn = claimConn{d, in.epoch}
	}
	err := restore(conn)
	if err == nil && in.ticket != nil {
		in.ticket.Restored(time.Since(s.connected))
	}
	if !d.state.HasNamedLocks() {
		if err == nil && finishes {
			_ = d.stepClaim(in.epoch, true) // nothing depends on the phase any longer
		}
		return err
	}
	if err == nil {
		err = m.reclaimLocks(finishes || s.stages.replay.transcript.Empty())
	}
	if !errors.Is(err, state.ReplayLate) && !errors.Is(err, errDetached) { // the end of the phase also kills statements, which then fail with other errors
		err = cmp.Or(d.stepClaim(in.epoch, finishes), err)
	}
	if errors.Is(err, state.ReplayLate) {
		return d.state.LockLost(lateForLocks)
	}
	return err
}

const lateForLocks = "it has missed the recovery phase, so other sessions may have had the lock since"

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

// beginClaim begins the claim in the only epoch in which the session can make it.
func (m *migration) beginClaim() (in claimPhase, err error) {
	s, p := m.s, m.s.port.proxy
	s.mu.Lock()
	c := m.claim
	killed := s.kill.mayHaveEnded(m.since.Sub(started)) || (s.interruption() != nil && s.kill.suspects(s.dispatcher.current.arrivedAt))
	s.mu.Unlock()
	switch {
	case !p.supportsClaims():
		return in, state.ReplayOff
	case killed:
		return in, state.ReplayInterrupted
	case c.position == 0:
		return in, state.ReplayLate
	}
	if in.epoch = m.nextEpoch(c); in.epoch == 0 {
		return in, state.ReplayLate
	}
	answer, err := s.dispatcher.askMaster(in.epoch, false)
	stallTimeout, longest := p.phaseLimits(answer.planned)
	in.stallTimeout, in.ticket = stallTimeout, cmp.Or(c.ticket, s.port.claims.Enter(order.Claim{}))
	if answer.planned { // the master ends a claim that is stuck
		_ = s.dispatcher.server.SetDeadline(time.Now().Add(longest + p.opt.LoginLimit))
	}
	return in, err
}

// nextEpoch returns the epoch that follows the claim's own, or 0 if there is none in which it can
// be made.
func (m *migration) nextEpoch(c claim) uint64 {
	recovery := m.s.port.proxy.opt.Recovery
	ctx, cancel := m.s.context(m.lookupTime())
	defer cancel()
	epoch, err := recovery.Successor(ctx, c.position, c.connection)
	if epoch == 0 && err == nil && m.s.readLog() == nil { // a master has accepted the login, so its epoch is in the log
		epoch, _ = recovery.Successor(ctx, c.position, c.connection)
	}
	return epoch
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
	_, err := d.askMaster(epoch, finished)
	return err
}

// claimAnswer is what the master says at each step of a claim; see protocol.ComClaim.
type claimAnswer struct {
	planned    bool   // the change of master is a planned one
	generation uint64 // only from another member
}

// askMaster is like stepClaim, and also returns the master's answer.
func (d *dispatcher) askMaster(epoch uint64, finished bool) (claimAnswer, error) {
	s, p := d.s, d.s.port.proxy
	reached := p.epoch.Load() // a position within the master's epoch
	if s.viaMember {
		payload := binary.BigEndian.AppendUint64([]byte{protocol.ComClaim, 0}, epoch)
		if finished {
			payload[1] = 1
		}
		r, err := d.roundTrip(payload, nil)
		switch {
		case err == nil && r.Err == nil:
			return claimAnswer{planned: r.Result.InsertID == 1, generation: r.Result.AffectedRows}, nil
		case err != nil && !errors.Is(err, state.ReplayLate):
			return claimAnswer{}, err
		}
		s.mu.Lock()
		reached, _ = s.masterPosition()
		s.mu.Unlock()
	} else if phase := s.stepClaim(epoch, finished); phase != nil {
		return claimAnswer{planned: phase.planned}, nil
	} else if open := p.phase.Load(); open != nil && open.epoch == epoch { // only this claim has ended, with its connection
		reached = 0
	}
	if reached >= epoch { // otherwise the session has reached an earlier master, and the phase may be yet to come
		p.replays.missedEpoch.Store(max(epoch, p.replays.missedEpoch.Load()))
	}
	return claimAnswer{}, state.ReplayLate
}

// interruptedCommand returns the command that the old server has not answered, or nil.
func (m *migration) interruptedCommand() *state.Command {
	if m.s.interruption() == nil {
		return nil
	}
	return &m.s.dispatcher.command
}

func (m *migration) reclaimLocks(final bool) error {
	s, d := m.s, &m.s.dispatcher
	released, err := d.state.ReclaimLocks(d, m.interruptedCommand(), s.port.proxy.opt.Programs, final)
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
