package proxy

import (
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
)

// drainer removes one session from a server that is being drained, at a point between two
// transactions. It migrates the session, asks the forwarding member to migrate it, or closes it.
// The session's mu guards the drainer.
type drainer struct {
	s          *session
	activity   uint64 // the value of session.activity at the last call of sweep
	quietSince time.Time
	retryAt    time.Time // when to retry migrating the idle session
	closing    error     // if set, the reason why the session cannot migrate and must be closed
	early      bool      // the session must migrate before a drain; see Proxy.PrepareSwitchover
	notified   bool      // the member that forwards the session has been told of the drain
	polling    bool      // the master is being drained, and the goroutine of watchUpstream is running

	finished uint32 // counts the ends of transactions, and of commands outside them
	stayedAt uint32 // finished+1 when an attempt to migrate last found an obstacle on this server, or 0
	holding  bool   // PrepareSwitchover has found a lock or a temporary table
	// admitted exempts the session from the drain until it begins a transaction; see stragglers.
	admitted bool

	inspected atomic.Bool // the session has been inspected during the current drain
}

// detached is called when the session has left its server.
func (d *drainer) detached() {
	d.closing = nil
	d.early = false
	d.finished++
	d.stayedAt = 0
	d.holding = false
	d.admitted = false
}

// active reports whether a drain currently requires the session to leave its server.
func (d *drainer) active() bool {
	s := d.s
	drain := d.s.port.drain.Load()
	return d.early || s.conversation.Upstream.Draining || (drain != nil && !d.admitted && s.target.Kind == RouteLocal)
}

// migrates reports whether the session should now try to move to the next master because of a
// drain.
func (d *drainer) migrates() bool {
	m := &d.s.migration
	if !d.active() || !m.applies() {
		d.closing = nil
		return false
	}
	if d.closing == nil && m.passwordDelay() <= 0 {
		_, d.closing = m.password()
	}
	return d.closing == nil
}

// retryIdle is the delay before a postponed migration is tried again, if the session stays idle.
const retryIdle = 1500 * time.Millisecond

// postpone schedules another attempt to migrate the session, after obstacle o has prevented the
// migration. Another attempt helps only if the client can remove the obstacle, for example by
// releasing a lock. For any other obstacle, postpone marks the session to be closed.
func (d *drainer) postpone(o *state.Obstacle) {
	d.retryAt, d.activity = time.Now().Add(retryIdle), d.s.activity
	d.stayedAt = d.finished + 1
	if !o.Reason.Releasable() {
		d.closing = o
	}
}

// counts reports whether a drain of this node must wait for the session. If the session is already
// ending, the drain waits until all output has been sent to the client. For example, the proxy may
// still have to rebuild the response to an interrupted command from the replicated log.
func (d *drainer) counts() bool {
	s := d.s
	if (s.server == nil && s.interruption() == nil) || s.target.Kind != RouteLocal {
		return false
	}
	if s.migration.awaitsCredentials() && time.Since(s.connected) >= loginGrace { // the next master gets its login
		return false
	}
	select {
	case <-s.gone:
		return false
	default:
		return true
	}
}

// sweep migrates or closes the session if it has been idle for the grace period. A session that is
// likely to migrate does not wait for that, because its client notices nothing.
func (d *drainer) sweep(grace time.Duration) {
	s, dispatcher := d.s, &d.s.dispatcher
	if d.activity != s.activity || d.quietSince.IsZero() {
		d.activity = s.activity
		d.quietSince = time.Now()
		d.retryAt = time.Time{}
	}
	switch quiet, phase := time.Since(d.quietSince), s.handshake.Phase; {
	case s.ending != nil || s.migration.stage != attached || d.admitted || s.migration.awaitsCredentials():
	case s.stages.interception.streaming || s.conversation.Streaming(): // the stream is not independent, and its client can resume it
		s.stop(ending{kind: endDrained, reason: "the master is changing"})
	case s.role == roleLink: // do not wait for a query from a splitting port, because the master can run it instead
		s.stop(ending{kind: endDrained})
	case phase == protocol.PhaseCommand && s.role == roleForwarded:
		d.notify()
	case quiet < grace && !d.leavesAtOnce(), d.closing == nil && time.Now().Before(d.retryAt), unread(s.socket):
	case phase < protocol.PhaseCommand && quiet >= loginGrace && s.handshake.Connecting():
		s.stop(ending{kind: endDrained})
	case phase != protocol.PhaseCommand || !dispatcher.ready():
	case d.migrates():
		d.handOff()
	case d.closable() && (!d.expectsCommand() || quiet >= nextCommandGrace):
		s.stop(d.ending())
	}
}

func (d *drainer) leavesAtOnce() bool {
	return d.stayedAt == 0 && d.s.dispatcher.ready() && !d.inTransaction() && d.migrates()
}

// handOff starts the migration of an idle session, whose dispatcher must be ready.
func (d *drainer) handOff() {
	s := d.s
	s.dispatcher.acquire()
	go func() { s.dispatcher.release(s.confine(s.migration.handOff)) }()
}

// responded is called before the last part of a response is written to the client. If a drain must
// close the session, responded arranges for the client to receive the response and the EOF
// together. The client's connection pool then sees that the connection is closed, and sends no
// further command on it.
func (d *drainer) responded() {
	s := d.s
	d.noteResponse()
	if cap(s.dispatcher.packet) > maxIdleBuffer {
		s.dispatcher.packet = nil
	}
	if d.active() && s.role.drainsItself() && !d.migrates() && d.closable() && !d.expectsCommand() && time.Since(s.connected) >= minDrainAge {
		s.conclude(d.ending())
	}
}

// closable reports whether the session can be closed: it has no open transaction, holds no
// resource, and has no pending command.
func (d *drainer) closable() bool {
	s, st := d.s, &d.s.dispatcher.state
	if s.role == roleReadRelay { // only the target tracks the session's state
		return s.conversation.Status()&wire.StatusInTransaction == 0 && s.inbound.quiet()
	}
	return !st.InTransaction() && st.Holds() == nil && s.inbound.quiet()
}

// expectsCommand reports whether the client is about to send another command, because it has just
// logged in, prepared a statement, or sent long data for a parameter.
func (d *drainer) expectsCommand() bool {
	last := d.s.dispatcher.last
	return last == 0 || last == wire.ComStmtPrepare || last == wire.ComStmtLongData
}

func (d *drainer) ending() ending {
	if d.closing != nil {
		return d.s.migration.failure(endDrained, d.closing)
	}
	return ending{kind: endDrained}
}

// endsWithMarker reports whether a session ends with protocol.Marker, which tells the member that
// forwards it from its read-only port that a command in transit was not executed.
func (d *drainer) endsWithMarker() bool {
	s := d.s
	return s.ending.kind == endDrained && s.role == roleForwardedRead && s.handshake.Phase == protocol.PhaseCommand && s.conversation.Idle()
}

// appendNotice appends to b the message protocol.DrainStarted or protocol.DrainCanceled, if a drain
// has started or ended since the forwarding member was last told.
func (d *drainer) appendNotice(b []byte) []byte {
	if d.s.role != roleForwarded || d.notified == d.active() {
		return b
	}
	if d.notified = !d.notified; d.notified {
		return protocol.DrainStarted.Append(b)
	}
	return protocol.DrainCanceled.Append(b)
}

// notify tells the member that forwards an idle session that a drain has started or ended. If the
// session is busy, notify does nothing, and the message follows the current response instead.
func (d *drainer) notify() {
	s := d.s
	if s.ending != nil || s.handshake.Phase != protocol.PhaseCommand || !s.dispatcher.ready() || !s.writing.TryLock() {
		return
	}
	client, notice := s.client, d.appendNotice(nil)
	if notice == nil {
		s.writing.Unlock()
		return
	}
	go func() {
		defer s.writing.Unlock()
		_ = s.send(client, notice) // a failure is detected by the next read from the client
	}()
}

// watchUpstream handles a session that this node forwards to the master, when that master is being
// drained. For as long as the master's proxy reports the drain, a goroutine repeatedly tries to
// migrate or close the session while it is idle; see drainer.sweep.
func (d *drainer) watchUpstream() {
	s := d.s
	if d.polling || !s.conversation.Upstream.Draining {
		return
	}
	d.polling, d.quietSince = true, time.Time{}
	go func() {
		grace, began := s.port.proxy.opt.DrainGrace, time.Now()
		for ; ; await(nil, s.done, max(grace, min(time.Since(began)/8, inspectPause))) {
			s.mu.Lock()
			if d.polling = s.ending == nil && s.conversation.Upstream.Draining; !d.polling {
				s.mu.Unlock()
				return
			}
			d.sweep(grace)
			s.mu.Unlock()
		}
	}()
}
