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
	position   uint64
	connection uint32
	killed     bool // a KILL may have ended that connection
	// releasing is set until the client has learned of the release of a lock that was not reclaimed.
	releasing bool
}

func (c *claim) pending() bool { return c.locks || c.transaction }

// claimInterval is how often AwaitClaims checks the sessions.
const claimInterval = 2 * time.Millisecond

// AwaitClaims returns when no session of this node has a claim from before the given epoch, or when ctx ends.
func (p *Proxy) AwaitClaims(ctx context.Context, epoch uint64) {
	for sessions := p.rw.all(); ; {
		sessions = slices.DeleteFunc(sessions, func(s *session) bool { return !s.hurryClaim(epoch) })
		if len(sessions) == 0 || !await(nil, ctx.Done(), claimInterval) {
			return
		}
	}
}

// hurryClaim reports whether the session has a claim from before the given epoch. Such a session stops waiting for
// the old master.
func (s *session) hurryClaim(epoch uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := &s.migration
	if !m.claim.pending() || s.ending != nil {
		return false
	}
	if m.stage != attached {
		return true
	}
	position, _ := s.masterPosition()
	return position != 0 && position < epoch && m.evict("another node is the master now")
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
	var offset time.Duration
	confirm := func() error { return nil }
	if claims {
		epoch, err := m.claimedEpoch()
		if err == nil {
			offset, err = d.stepClaim(epoch, false)
		}
		if err != nil {
			return m.restoreUnclaimed(err)
		}
		confirm = func() error {
			_, err := d.stepClaim(epoch, true)
			return err
		}
	}
	if replay != nil {
		return s.stages.replay.run(s, replay, offset, confirm)
	}
	err := d.state.Restore(d)
	if err == nil {
		err = m.reclaimLocks()
	}
	if err == nil {
		err = confirm()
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
	return d.state.Restore(d)
}

// claimedEpoch returns the only epoch in which the session can make its claim.
func (m *migration) claimedEpoch() (uint64, error) {
	s := m.s
	s.mu.Lock()
	c := m.claim
	killed := c.killed || s.kill.endsSession() || (s.kill.suspected && m.interrupted != nil)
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
	return epoch, nil
}

func (p *Proxy) supportsClaims() bool { return p.opt.Recovery != nil && p.opt.Recovery.Supported() }

// checkState returns an Obstacle if the detached session cannot be recreated on another server.
func (m *migration) checkState() error {
	st := &m.s.dispatcher.state
	if st.HasNamedLocks() && m.s.port.proxy.supportsClaims() {
		return st.CheckExceptNamedLocks()
	}
	return st.Check()
}

// stepClaim begins or finishes a claim on the master. It returns how far the master's clock is certainly ahead of
// this node's, or state.ReplayLate.
func (d *dispatcher) stepClaim(epoch uint64, finished bool) (offset time.Duration, err error) {
	if !d.s.viaMember {
		if !d.s.stepClaim(epoch, finished) {
			return 0, state.ReplayLate
		}
		return 0, nil
	}
	payload := binary.BigEndian.AppendUint64([]byte{protocol.ComClaim, 0}, epoch)
	if finished {
		payload[1] = 1
	}
	sent := time.Now()
	r, err := d.roundTrip(payload, nil)
	if err != nil {
		return 0, err
	}
	if r.Err != nil {
		return 0, state.ReplayLate
	}
	clock := time.UnixMicro(int64(r.Result.AffectedRows))
	return min(max(0, time.Until(clock)), clock.Sub(sent)), nil
}

func (m *migration) reclaimLocks() error {
	s, d := m.s, &m.s.dispatcher
	if !d.state.HasNamedLocks() {
		return nil
	}
	var interrupted *state.Command
	if m.interrupted != nil {
		interrupted = &d.command
	}
	released, err := d.state.ReclaimLocks(d, interrupted, s.port.proxy.opt.Programs)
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
