package proxy

import (
	"context"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

const (
	// minIdleSessions is the smallest number of idle sessions that DetachIdle acts on. Drain handles fewer
	// without a noticeable delay.
	minIdleSessions = 100
	// idlePeriod is how long DetachIdle observes the sessions to find the idle ones.
	idlePeriod = 100 * time.Millisecond
	// idleBatch is the number of sessions that leave together. Those that need an inspection of the
	// server share it, because it takes time in proportion to all its sessions.
	idleBatch = 100
	// idleStall is how long DetachIdle waits for the rest of a batch if no session leaves.
	idleStall = 500 * time.Millisecond
)

// DetachIdle prepares a Drain, while the other sessions continue to work. It lets idle sessions save their
// state and leave the local server, and returns their number. Such a session connects again at its next
// command, or when another member has become the master.
func (p *Proxy) DetachIdle(ctx context.Context) (detached int) {
	began := time.Now()
	idle := p.rw.idleSessions(ctx)
	for len(idle) >= minIdleSessions {
		before := len(idle)
		detached += detachInBatches(ctx, idle)
		idle = p.rw.idleSessions(ctx)
		if len(idle) > before/2 { // these sessions cannot leave, or return too soon
			break
		}
	}
	if detached > 0 {
		p.log.Info("idle sessions detached", "sessions", detached, "took", time.Since(began).String())
	}
	return detached
}

// idleSessions returns the sessions of the local server that neither send nor receive anything for
// idlePeriod. It returns nil at once if there cannot be minIdleSessions.
func (pt *port) idleSessions(ctx context.Context) (idle []*session) {
	activity := map[*session]uint64{}
	for _, s := range pt.all() {
		s.mu.Lock()
		if s.drainer.mayLeaveEarly() {
			activity[s] = s.activity
		}
		s.mu.Unlock()
	}
	if len(activity) < minIdleSessions || !await(nil, ctx.Done(), idlePeriod) {
		return nil
	}
	for s, before := range activity {
		s.mu.Lock()
		if s.activity == before {
			idle = append(idle, s)
		}
		s.mu.Unlock()
	}
	return idle
}

// detachInBatches asks the sessions to leave, and returns the number of those that did. The next batch does
// not wait for the last fifth of a batch, because some sessions stay, such as those with a lock.
func detachInBatches(ctx context.Context, idle []*session) (detached int) {
	var staying []*session
	for batch := range slices.Chunk(idle, idleBatch) {
		if ctx.Err() != nil {
			break
		}
		asked := slices.DeleteFunc(batch, func(s *session) bool { return !s.drainer.leaveEarly() })
		detached += len(asked)
		staying = append(staying, awaitDeparture(ctx, asked, idleBatch/5)...)
	}
	staying = awaitDeparture(ctx, staying, 0)
	staying = slices.DeleteFunc(staying, func(s *session) bool { return s.drainer.hasLeft() })
	for _, s := range staying {
		s.drainer.stay()
	}
	return detached - len(staying)
}

// awaitDeparture waits until at most the given number of the sessions are still leaving, or until they make
// no progress. It returns those sessions.
func awaitDeparture(ctx context.Context, leaving []*session, tolerated int) []*session {
	progress := time.Now()
	for len(leaving) > tolerated && time.Since(progress) < idleStall && await(nil, ctx.Done(), sweepInterval) {
		before := len(leaving)
		leaving = slices.DeleteFunc(leaving, func(s *session) bool { return s.drainer.hasLeft() })
		if len(leaving) < before {
			progress = time.Now()
		}
	}
	return leaving
}

// mayLeaveEarly reports whether the session is on the local server, between two transactions, and able to
// migrate as far as this node knows. The caller holds mu.
func (d *drainer) mayLeaveEarly() bool {
	s := d.s
	if s.ending != nil || s.target.Kind != RouteLocal || s.handshake.Phase != protocol.PhaseCommand || !s.dispatcher.ready() {
		return false
	}
	if s.conversation.Status()&wire.StatusInTransaction != 0 || s.needsServer() {
		return false
	}
	if s.role == roleForwarded {
		return true
	}
	if !s.migration.applies() {
		return false
	}
	_, err := s.migration.password()
	return err == nil
}

// leaveEarly starts the migration of an idle session, or asks the forwarding member to start it. It returns
// false if the session is no longer idle.
func (d *drainer) leaveEarly() bool {
	s := d.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if !d.mayLeaveEarly() {
		return false
	}
	s.port.proxy.reserve(s.describeClient())
	if s.role == roleForwarded {
		d.early = true
		d.notify()
	} else {
		d.handOff()
	}
	return true
}

// stay withdraws the request to leave before the drain.
func (d *drainer) stay() {
	d.s.mu.Lock()
	defer d.s.mu.Unlock()
	d.early = false
	d.notify()
}

func (d *drainer) hasLeft() bool {
	s := d.s
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ending != nil || s.server == nil
}
