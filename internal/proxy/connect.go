package proxy

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// connect connects the session to the server that its port currently routes to, and returns the
// server's first bytes. If there is no route or the server is unreachable, a session of the
// read-write port waits; see connecting.timeLeft. To the client, a failover therefore looks like
// a slow connection attempt. The second result is false if the session has ended, or has missed the
// recovery phase.
func (s *session) connect() ([]byte, bool) {
	hold := s.port.proxy.limits.Load().hold
	if s.inbound.trusted && !s.awaitHeader(s.port.proxy.opt.LoginLimit) {
		s.finish(ending{kind: endRefused, failure: failure(wire.CodeBadHandshake, stateRefused,
			"connections from this address must begin with a PROXY protocol header (proxy.trusted_proxies)")})
		return nil, false
	}
	if reason := *s.port.proxy.clientRefusal.Load(); reason != "" && !s.migration.inProgress() {
		s.finish(ending{kind: endRefused, failure: failure(wire.CodeBadHandshake, stateRefused, reason)})
		return nil, false
	}
	if !s.port.rw {
		return s.connectReads(hold)
	}
	turn := s.beginConnecting(hold)
	defer turn.end()
	backoff := retry.Backoff{Min: minRetryDelay, Max: maxRetryDelay}
	for turn.awaitTurn() {
		w := s.port.routeFor(s.forwarded())
		if w.route.Kind == RouteNone && s.admittedDuringDrain(turn.began) {
			w.route, w.admitted = Local(), true
		}
		err := errors.New(w.route.Reason)
		if w.route.Kind != RouteNone {
			var first []byte
			if first, err = s.tryConnect(w, time.Now().Add(turn.timeLeft())); err == nil {
				return first, true
			}
			if errors.Is(err, errIDInUse) {
				continue
			}
		}
		if errors.Is(err, errEnded) {
			s.finish(ending{kind: endClosed})
			return nil, false
		}
		if full := errors.Is(err, errServerFull); full || turn.expired() {
			if outage := s.port.proxy.opt.Outage; outage != nil && w.route.Kind == RouteNone {
				err = errors.New(cmp.Or(outage(), w.route.Reason))
			}
			s.refuse(err, !full, hold)
			return nil, false
		}
		turn.failed()
		left := min(turn.timeLeft(), promotionPoll)
		if w.route.Kind != RouteNone || w.poll {
			left = min(left, backoff.Next())
		}
		if !await(w.changed, s.done, left) {
			return nil, false
		}
	}
	return nil, false
}

// refuse ends a session that could not be connected to a server, and reports err to the client.
func (s *session) refuse(err error, waited bool, hold time.Duration) {
	d := time.Duration(0)
	if waited && !s.migration.inProgress() {
		d = hold
	}
	clientErr := refusal(s.port.name, err.Error(), d)
	if errors.Is(err, errServerFull) {
		clientErr.Message = err.Error()
	}
	if s.migration.inProgress() {
		s.migration.abandon(errors.New(strings.TrimPrefix(clientErr.Message, "phxsql: ")))
		return
	}
	if s.finish(ending{kind: endRefused, failure: clientErr, cause: err}) {
		s.port.proxy.log.Debug("session refused", "port", s.port.name, "client", s.addr(), "err", err)
	}
}

// await waits until the channel changed is closed or the duration d elapses, and then returns true.
// It returns false if the channel done is closed first, which means that the session has ended.
func await(changed, done <-chan struct{}, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-changed:
	case <-t.C:
	case <-done:
		return false
	}
	return true
}

func (s *session) forwarded() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.isForwarded()
}

var (
	errInterrupted = errors.New("the route has changed")
	serverFull     = tooManyConnections("see engine.max_connections")
	errServerFull  = errors.New(serverFull.Message)
	errEnded       = errors.New("the server has ended the session")
	errGateClosed  = errors.New("this node has no valid lease")
)

// tryConnect makes one attempt to connect to the target of route w. The attempt is interrupted when
// the route changes or the session ends.
func (s *session) tryConnect(w resolvedRoute, limit time.Time) ([]byte, error) {
	ctx, cancel := context.WithDeadline(context.Background(), limit)
	defer cancel()
	s.mu.Lock()
	s.attempt = cancel
	s.target = w.route
	s.decideRole()
	s.dispatcher.noteGeneration()
	s.serverSeenAddr = netip.AddrPort{}
	if s.port.proxy.preservesClientAddrs() && w.route.Kind == RouteLocal && !s.isLocalhost() {
		s.serverSeenAddr = s.address(s.socket)
	}
	shown := s.serverSeenAddr
	over := s.ending != nil || (s.isForwarded() && w.route.isRemote())
	s.mu.Unlock()
	if over || s.port.currentVersion() != w.version {
		return nil, errInterrupted
	}
	conn, err := s.dial(ctx, w, shown)
	if err != nil {
		return nil, err
	}
	if c, ok := conn.(*serverConn); ok && c.spare {
		if err := s.takeSpare(); err != nil {
			_ = conn.Close()
			return nil, err
		}
	}
	down := newConnReader(conn)
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(past) })
	first, err := w.greet(conn, down, s.forwardingHeader(), s.port.proxy.opt.SigningKeyFor)
	if !stop() && err == nil {
		err = errInterrupted
	}
	if err == nil && bytes.Contains(first, []byte(noServer)) && s.migration.inProgress() {
		err = refusalIn(first) // the member's time limit is not the session's
	}
	if err == nil && s.port.rw {
		err = s.port.ids.register(s, first, w)
	} else if err == nil && w.route.isRemote() {
		err = refusalIn(first)
	}
	if err == nil {
		s.migration.checkEpoch(w)
		err = s.adopt(conn, down, w)
	}
	if err != nil {
		down.release()
		_ = conn.Close()
		return nil, err
	}
	return first, nil
}

// adopt makes conn the session's server connection. It fails if the route has changed since w was
// resolved, or if the route needs the master's lease and this node has no valid lease.
func (s *session) adopt(conn net.Conn, down *connReader, w resolvedRoute) error {
	opt := &s.port.proxy.opt
	if s.port.gated(w.route) && !opt.Gate() {
		return errGateClosed
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ending != nil || (s.isForwarded() && w.route.isRemote()) || s.port.currentVersion() != w.version {
		return errInterrupted
	}
	h, m := &s.handshake, &s.migration
	if (m.closedByServer && m.version == w.version) || (m.stage == detached && w.route.Kind == RouteExternal) {
		return errEnded
	}
	h.Key = nil
	h.Passwords = nil
	h.OverTCP = false
	s.source = nil
	h.NativeHash = opt.NativeHash
	if s.port.rw && opt.Passwords != nil {
		h.OwnKey = s.port.proxy.ownKey
	}
	switch w.route.Kind {
	case RouteLocal:
		h.Key = opt.Key
		h.Passwords = opt.Passwords
		h.OverTCP = conn.LocalAddr().Network() == "tcp"
	case RouteExternal:
		h.Phase = protocol.PhaseOpaque
		s.source = newSourceRelay(s.port.proxy)
	}
	h.RequireTLS = s.port.proxy.requireTLS.Load()
	socket.Pair(s.socket, conn)
	s.server = conn
	s.serverReader = down
	s.attempt = nil
	s.viaMember = w.route.Kind == RouteRemote
	s.connected = time.Now()
	s.drainer.admitted = w.admitted
	m.version, m.closedByServer = w.version, false
	if m.stage == attached {
		close(s.opened)
	}
	return nil
}
