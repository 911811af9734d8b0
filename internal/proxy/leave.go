package proxy

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// A node that leaves cannot take its clients' connections along. It closes each at the least harmful point
// that the client offers, and accepts worse points as time passes.

// urgency says at which points a session may be closed. Each level includes the points of those before it.
// Below overdue, no point is within a transaction.
type urgency uint8

const (
	staying       urgency = iota
	atPing                // instead of answering COM_PING, with which pools check a connection
	whenIdle              // when the session seems to rest in its pool
	atBegin               // instead of beginning a transaction: the request fails, but has changed nothing
	afterResponse         // together with a response
	despiteLocks          // even if the session holds a lock
	overdue               // within a transaction, between two commands
)

const (
	// patientSweepInterval replaces sweepInterval at the level atPing, which can last for an hour.
	patientSweepInterval = 50 * time.Millisecond
	// unusedAfter is how long all sessions must be silent from the start for the node to count as unused.
	unusedAfter = 50 * time.Millisecond
	// clientMemory is how long after the end of its last session a node still expects clients.
	clientMemory = time.Minute
)

// Dismissal says which sessions Dismiss closes, and how long each of its steps may take.
type Dismissal struct {
	// Address, if valid, selects the sessions whose clients have connected to that address.
	Address netip.Addr
	// LocalReads selects the sessions that the read-only port has on the local server.
	LocalReads bool
	// Wait is the time in which clients close their connections themselves, or check them. It ends early
	// when Hurry is closed.
	Wait  time.Duration
	Hurry <-chan struct{}
	// Idle is the following time, in which idle sessions are closed too.
	Idle time.Duration
	// Finish is the remaining time, in which open transactions can end, but none can begin.
	Finish time.Duration
	// AwaitLongOperations, if set, returns when no session is in a long operation, or when its context ends. No session
	// is interrupted before then.
	AwaitLongOperations func(context.Context)
	// NoInterrupt leaves those sessions open that would lose something. Dismiss then returns their number.
	NoInterrupt bool
	// Reason is given to the clients whose commands are interrupted in the end.
	Reason string
}

// selects omits the read-write sessions of other members, which those members migrate. The caller holds the
// session's mu.
func (d *Dismissal) selects(s *session) bool {
	switch {
	case d.LocalReads:
		return !s.port.rw && s.target.Kind == RouteLocal && !s.stages.stream.independent
	case d.Address.IsValid():
		return addrPort(s.socket.LocalAddr()).Addr().Unmap() == d.Address
	}
	return s.role != roleForwarded
}

// Dismiss closes client sessions, and returns as soon as none is left. Until a session is closed, it works
// and migrates as usual. The caller must keep new sessions away. If ctx ends, the remaining sessions stay
// open. Dismiss returns the number of sessions that it had to interrupt.
func (p *Proxy) Dismiss(ctx context.Context, d Dismissal) (interrupted int) {
	r := &dismissalRun{Dismissal: d, proxy: p, began: time.Now()}
	defer r.each(func(s *session) { s.leaving = leaving{checks: s.leaving.checks} })
	r.step(ctx, atPing, d.Wait)
	r.step(ctx, whenIdle, d.Idle)
	r.step(ctx, atBegin, d.Finish/2)
	r.awaitLongOperations(ctx)
	if d.NoInterrupt {
		r.step(ctx, afterResponse, max(d.Finish/2, restingAfter))
		return r.remaining()
	}
	r.step(ctx, despiteLocks, d.Finish/2)
	if r.awaitLongOperations(ctx) { // a write has become large meanwhile
		r.step(ctx, despiteLocks, d.Finish/2)
	}
	r.step(ctx, overdue, nextCommandGrace)
	if ctx.Err() != nil {
		return r.interrupted
	}
	r.each(r.interrupt)
	r.step(ctx, overdue, errorWriteTimeout)
	p.log.Info("all sessions drained", "sessions", r.sessions, "left", r.interrupted, "took", time.Since(r.began).String(), "reason", d.Reason)
	return r.interrupted
}

// dismissalRun is one call of Dismiss.
type dismissalRun struct {
	Dismissal
	proxy *Proxy
	began time.Time

	used                  bool // a session has been active since the beginning
	sessions, interrupted int
}

// each calls f for each selected session, and holds its mu.
func (r *dismissalRun) each(f func(*session)) {
	for _, s := range slices.Concat(r.proxy.rw.all(), r.proxy.ro.all()) {
		s.mu.Lock()
		if r.selects(s) {
			f(s)
		}
		s.mu.Unlock()
	}
}

func (r *dismissalRun) remaining() (n int) {
	r.each(func(s *session) {
		if s.ending == nil {
			n++
		}
	})
	return n
}

// awaitLongOperations closes sessions between two transactions until the long operations have ended, so that a worker
// cannot begin another one. It reports whether that has taken a noticeable time.
func (r *dismissalRun) awaitLongOperations(ctx context.Context) (waited bool) {
	if r.AwaitLongOperations == nil || ctx.Err() != nil || r.remaining() == 0 {
		return false
	}
	began := time.Now()
	ctx, cancel := context.WithCancel(ctx)
	var waiting sync.WaitGroup
	defer waiting.Wait()
	defer cancel()
	waiting.Go(func() {
		defer cancel()
		r.AwaitLongOperations(ctx)
	})
	for await(nil, ctx.Done(), patientSweepInterval) && r.sweep(afterResponse) {
		waited = time.Since(began) >= nextCommandGrace
	}
	return waited
}

// step applies a level until its time is over, or no session is worth waiting for.
func (r *dismissalRun) step(ctx context.Context, level urgency, limit time.Duration) {
	interval, hurry := sweepInterval, (<-chan struct{})(nil)
	if level == atPing {
		interval, hurry = patientSweepInterval, r.Hurry
	}
	for end := time.Now().Add(limit); ctx.Err() == nil && time.Now().Before(end) && r.sweep(level); {
		if !await(ctx.Done(), hurry, interval) {
			return
		}
	}
}

// sweep closes the idle sessions that the level permits, and reports whether the step should continue.
func (r *dismissalRun) sweep(level urgency) (wait bool) {
	unused := !r.used && time.Since(r.began) >= unusedAfter
	routed := r.proxy.rw.routeFor(false).route.Kind != RouteNone
	r.each(func(s *session) {
		r.observe(s, level)
		wait = wait || s.isWorthWaitingFor(routed)
		switch {
		case s.ending != nil || level == atPing:
		case level >= atBegin && s.isPostponed() && s.dispatcher.ready() && s.hasNothingToLose():
			s.recordHarm(true, "[unavailable] its long operation had not begun, and "+r.Reason)
			s.stop(ending{kind: endDrained, failure: notExecuted(r.Reason)})
		case s.mayCloseIdle(unused):
			s.stop(s.dismissed())
		case level == overdue && s.dispatcher.ready() && s.inbound.quiet() && s.hasOpenTransaction():
			r.interrupt(s)
		}
	})
	return wait
}

// observe gives a session its level, and notes whether it has been active.
func (r *dismissalRun) observe(s *session, level urgency) {
	l := &s.leaving
	switch {
	case l.level == staying:
		r.sessions++
		l.quietSince = time.Now()
		l.inTransaction = s.serverInTransaction()
	case l.activity != s.activity:
		r.used = true
		l.quietSince = time.Now()
	}
	l.activity = s.activity
	l.level = max(l.level, level)
}

func (r *dismissalRun) interrupt(s *session) {
	if s.ending == nil && s.readsBinaryLog() {
		s.stop(s.dismissed())
	} else if s.abort(r.Reason) {
		r.interrupted++
		s.recordHarm(true, "[unavailable] it did not finish in time, and "+r.Reason)
	}
}

// HasClients reports whether a client is logged in through this node, or was recently.
func (p *Proxy) HasClients() bool {
	if time.Since(time.Unix(p.lastClient.Load(), 0)) < clientMemory {
		return true
	}
	return slices.ContainsFunc(slices.Concat(p.rw.all(), p.ro.all()), func(s *session) bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.hasOwnClient()
	})
}

// IsWorking reports whether a client of this node's read-write port may be in a transaction or statement.
func (p *Proxy) IsWorking() bool {
	return slices.ContainsFunc(p.rw.all(), func(s *session) bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.hasOwnClient() && !s.readsBinaryLog() && s.drainer.working()
	})
}

// AvoidLocalReads sets whether the local server is about to restart, and is therefore unfit for new sessions
// of the read-only port; see WhyUnfitForReads.
func (p *Proxy) AvoidLocalReads(on bool) { p.avoidsLocalReads.Store(on) }

// AvoidsLocalReads returns the value that AvoidLocalReads has set.
func (p *Proxy) AvoidsLocalReads() bool { return p.avoidsLocalReads.Load() }

// HarmlessReaders returns the local server's connections that can outlast its demotion: those of the read-only
// port's clients that cannot write.
func (p *Proxy) HarmlessReaders() map[uint64]bool {
	ids := map[uint64]bool{}
	for _, s := range p.ro.all() {
		s.mu.Lock()
		if s.ending == nil && s.target.Kind == RouteLocal && s.role.tracksState() && s.handshake.Phase != protocol.PhaseOpaque {
			ids[uint64(s.handshake.Greeting.Connection)] = true
		}
		s.mu.Unlock()
	}
	return ids
}
