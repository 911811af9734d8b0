package proxy

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/header"
)

// The read-only port can forward new sessions to the read-only port of another member. That member
// treats a forwarded session like one of its own: it checks freshness, refuses writes, and assigns
// the handshake ID. This node only relays. An open session stays on its server when the route
// changes.

// forwardGrace is how long after the loss of the local server a new session waits for a forwarding
// target. A pool reconnects at once, which is before the node has chosen that target.
const forwardGrace = 500 * time.Millisecond

// readRoute holds the two inputs that determine the route of the read-only port: whether the local
// server is available, and the forwarding target.
type readRoute struct {
	mu          sync.Mutex
	local       Route     // Local, or None with the reason why the local server is unavailable
	opened      time.Time // when the local server last became available
	closed      time.Time // when it last became unavailable
	pausedUntil time.Time // new sessions on the local server wait until then; see DisconnectBlocker
	forward     string    // the read-only port to which new sessions go; "" for the local server
}

// SetLocal sets whether the local server may serve the read-only port. It does not block.
//
// If ok is false, the port's sessions on the local server end. New connections get an error with
// the given reason, unless the port forwards them to another member (see ForwardReads). When ok
// changes from false to true, the port stops forwarding new connections.
func (p *Proxy) SetLocal(ok bool, reason string) {
	p.changeReadRoute(func(r *readRoute) {
		switch {
		case !ok:
			if r.local.Kind == RouteLocal {
				r.closed = time.Now()
			}
			r.local = None(reason)
		case r.local.Kind != RouteLocal:
			r.local = Local()
			r.opened = time.Now()
			r.forward = ""
		}
	})
	if !ok {
		p.cutReads(Local(), reason)
	}
}

// ForwardReads makes the read-only port forward new sessions to the read-only port of the member at
// addr. If that member refuses a session, the session uses the local server, provided that the
// local server is available. An empty address ends the forwarding.
func (p *Proxy) ForwardReads(addr string) {
	p.changeReadRoute(func(r *readRoute) { r.forward = addr })
}

func (p *Proxy) changeReadRoute(change func(*readRoute)) {
	r := &p.readRoute
	r.mu.Lock()
	defer r.mu.Unlock()
	before := r.local
	change(r)
	if r.forward == "" {
		p.ro.setRoute(r.local)
		return
	}
	p.ro.setRoute(Remote(r.forward))
	if r.local != before { // the route of sessions that are not forwarded has changed
		p.ro.mu.Lock()
		defer p.ro.mu.Unlock()
		p.ro.signal()
	}
}

// ReadsForwardedTo returns the address to which the read-only port forwards new sessions, or "".
func (p *Proxy) ReadsForwardedTo() string {
	p.ro.mu.Lock()
	defer p.ro.mu.Unlock()
	return p.ro.route.Addr
}

// localReads returns the read-only port's route to the local server, and for how long that server has
// been available.
func (p *Proxy) localReads() (Route, time.Duration) {
	r := &p.readRoute
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.local, time.Since(r.opened)
}

// hasLocalReads reports whether the local server may serve the read-only port.
func (p *Proxy) hasLocalReads() bool {
	local, _ := p.localReads()
	return local.Kind == RouteLocal
}

// awaitForwarding waits for a new route during forwardGrace. It reports whether to try again.
func (s *session) awaitForwarding(w resolvedRoute) bool {
	r := &s.port.proxy.readRoute
	r.mu.Lock()
	left := forwardGrace - time.Since(r.closed)
	r.mu.Unlock()
	return left > 0 && await(w.changed, s.done, left)
}

// connectReads implements session.connect for the read-only port. A session of that port waits for
// a route only during forwardGrace. If the port forwards sessions to another member, and that
// member is unreachable or refuses the session, the session uses the local server.
func (s *session) connectReads(hold time.Duration) ([]byte, bool) {
	p := s.port.proxy
	for localOnly, limit := false, time.Now().Add(hold); ; {
		mayForward := !localOnly && !s.forwarded()
		w := s.port.routeFor(!mayForward)
		if w.route.Kind == RouteNone {
			if mayForward && s.awaitForwarding(w) {
				continue
			}
			s.refuse(errors.New(w.route.Reason), false, hold)
			return nil, false
		}
		timeout := hold
		if w.route.isRemote() {
			timeout = p.opt.DialLimit
		} else {
			s.awaitApplier()
		}
		first, err := s.tryConnect(w, time.Now().Add(timeout))
		select {
		case <-s.done:
			return first, err == nil
		default:
		}
		switch {
		case err == nil:
			return first, true
		case (errors.Is(err, errInterrupted) || s.port.currentVersion() != w.version) && time.Now().Before(limit):
		case w.route.isRemote():
			localOnly = true
			p.forwardFailures.Add(1)
			p.log.Debug("session not forwarded", "port", s.port.name, "client", s.addr(), "err", err)
		default:
			s.refuse(err, false, hold)
			return nil, false
		}
	}
}

// CutForwardedReads ends the sessions that the read-only port has forwarded to addr.
func (p *Proxy) CutForwardedReads(addr, reason string) { p.cutReads(Remote(addr), reason) }

// cutReads ends the read-only port's sessions on the given target, and does not wait for them.
func (p *Proxy) cutReads(target Route, reason string) {
	n := 0
	for _, s := range p.ro.all() {
		if s.cutFrom(target, reason) {
			n++
		}
	}
	if n > 0 {
		p.log.Info("sessions closed", "port", p.ro.name, "sessions", n, "reason", reason)
	}
}

// cutFrom disconnects the session from its server (see session.cut), but only if the session has
// the given target.
func (s *session) cutFrom(target Route, reason string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.target.sameTarget(target) && s.disconnect(reason)
}

// ProbeReads checks that the member at addr accepts a forwarded session on its read-only port. That
// member refuses the session if its server is unavailable or its data is stale. The probe uses only
// the read-only port, so it works even if the two members cannot communicate otherwise. The
// member's server counts the probe as an aborted connection.
func (p *Proxy) ProbeReads(ctx context.Context, addr string) error {
	ctx, cancel := context.WithTimeout(ctx, p.opt.DialLimit)
	defer cancel()
	w := resolvedRoute{route: Remote(addr), hop: header.Markers}
	conn, err := p.ro.dialRemote(ctx, w.route)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(past) })()
	down := newConnReader(conn)
	defer down.release()
	first, err := w.greet(conn, down, p.hopHeader(addrPort(conn.LocalAddr()), conn), p.opt.SigningKeyFor)
	if err != nil {
		return err
	}
	return refusalIn(first)
}

// refusalIn returns an error if a member has sent an error packet in place of the greeting.
func refusalIn(first []byte) error {
	if len(first) <= wire.HeaderSize || first[wire.HeaderSize] != wire.MarkERR {
		return nil
	}
	if e, ok := wire.ParseError(first[wire.HeaderSize:]); ok {
		return fmt.Errorf("the member has refused the session: %s", e.Message)
	}
	return errors.New("the member has refused the session")
}
