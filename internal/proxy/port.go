package proxy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/notify"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/header"
	"github.com/phxsql/phxsql/internal/proxy/order"
)

// port is one of the two client ports: its route and its sessions.
type port struct {
	progress drainProgress

	proxy *Proxy
	name  string
	rw    bool
	stats portCounters
	ids   connectionIDs

	// drain is set while the port's sessions are being migrated or closed, and new connections are
	// not admitted.
	drain     atomic.Pointer[drain]
	admission atomic.Pointer[drainAdmission] // the exceptions, if any

	promotion, recovery             atomic.Pointer[time.Time] // see migration.timeLeft
	newSessionSlots, migrationSlots chan struct{}             // see session.beginConnecting
	claims                          order.Queue
	distant                         atomic.Bool // the last connection led to a distant master
	deferred                        deferredQueue
	waitingCommands                 waitingCommands

	mu       sync.Mutex
	route    Route
	version  uint64           // incremented when the result of routeFor changes
	changed  notify.Broadcast // signaled whenever version changes
	sessions map[*session]struct{}
	closed   bool
}

// drain describes a drain that Drain has started. It stays in effect after Drain returns.
type drain struct {
	stop context.CancelFunc
}

func newPort(p *Proxy, name string, rw bool) *port {
	return &port{
		proxy: p, name: name, rw: rw,
		route:    None("this node is starting"),
		sessions: map[*session]struct{}{},

		newSessionSlots: make(chan struct{}, newSessionSlots),
		migrationSlots:  make(chan struct{}, migrationSlots),
	}
}

// resolvedRoute is the result of routeFor: a route, and a channel that signals its next change.
type resolvedRoute struct {
	route   Route
	version uint64
	changed <-chan struct{}
	hop     header.Version // the version of the header for a RouteRemote
	// poll is set if the route can become available without a signal on the changed channel, so the
	// caller must poll.
	poll bool
	// admitted is set if the route is an exception from a drain.
	admitted bool
}

// routeFor returns the current route for a new session. A session that another member has forwarded
// is routed only to the local server.
func (pt *port) routeFor(forwarded bool) resolvedRoute {
	pt.mu.Lock()
	w := resolvedRoute{route: pt.route, version: pt.version, changed: pt.changed.Wait()}
	pt.mu.Unlock()
	switch {
	case pt.drain.Load() != nil:
		w.route = None("a switchover is in progress")
	case forwarded && w.route.isRemote() && !pt.rw:
		w.route, _ = pt.proxy.localReads()
	case forwarded && w.route.isRemote():
		w.route = None("the connection was forwarded to this node, which is not the master")
	case pt.rw && w.route.Kind == RouteLocal && !pt.proxy.opt.Gate():
		w.route, w.poll = None("this node has no valid lease"), true
	case w.route.Kind == RouteRemote && pt.rw:
		w.hop = header.Notices
	case w.route.Kind == RouteRemote:
		w.hop = header.Markers
	}
	return w
}

// gated reports whether route r leads from the read-write port to the local server. Responses on
// that route may be sent only while this node holds the master's lease; see Options.Gate.
func (pt *port) gated(r Route) bool { return pt.rw && r.Kind == RouteLocal }

// chosen returns the newest log position that this node knows to be chosen, that is, committed by
// Paxos. It returns 0 if its argument is false or Options.Outcomes is nil.
func (pt *port) chosen(needed bool) uint64 {
	if o := pt.proxy.opt.Outcomes; needed && o != nil {
		return o.Chosen()
	}
	return 0
}

func (pt *port) currentVersion() uint64 {
	pt.mu.Lock()
	defer pt.mu.Unlock()
	return pt.version
}

// setRoute changes the route. Sessions of the old master stay open until another master is known,
// so that the old master can still finish running statements.
func (pt *port) setRoute(r Route) {
	pt.mu.Lock()
	if pt.route == r {
		pt.mu.Unlock()
		return
	}
	old := pt.route
	pt.route = r
	if r.Kind != RouteNone && pt.rw {
		pt.waitingCommands.routed()
		pt.endDrain() // end the drain first, or a woken session could still see the drain and miss the new route
	}
	all := pt.signal()
	pt.mu.Unlock()
	pt.proxy.log.Info("route changed", "port", pt.name, "from", old.String(), "to", r.String())
	for _, s := range all {
		s.routeChanged(r)
	}
	pt.admitEarlySessions()
}

// signal wakes the sessions that wait for a route, and returns all sessions. The caller holds mu.
func (pt *port) signal() []*session {
	pt.version++
	pt.changed.Send()
	return slices.Collect(maps.Keys(pt.sessions))
}

func (pt *port) all() []*session {
	pt.mu.Lock()
	defer pt.mu.Unlock()
	return slices.Collect(maps.Keys(pt.sessions))
}

var (
	errClosed  = errors.New("proxy is closed")
	errTooMany = errors.New("too many sessions")
)

// add registers a new session with the port.
func (pt *port) add(s *session) error {
	pt.mu.Lock()
	defer pt.mu.Unlock()
	if pt.closed {
		return errClosed
	}
	if limit := pt.proxy.limits.Load().sessions; len(pt.sessions) >= limit {
		s.excess.Store(&wire.Error{Code: wire.CodeTooManyConnections, State: stateRefused,
			Message: fmt.Sprintf(tooMany+" (phxsql: the limit of this port is %d, see proxy.max_connections)", limit)})
		if len(pt.sessions)-limit >= pt.proxy.spareSessions() {
			return fmt.Errorf("open session: %d are open: %w", len(pt.sessions), errTooMany)
		}
	}
	pt.sessions[s] = struct{}{}
	return nil
}

func (pt *port) remove(s *session) {
	pt.ids.forget(s)
	pt.mu.Lock()
	defer pt.mu.Unlock()
	delete(pt.sessions, s)
}

// serve accepts connections until the listener is closed.
func (pt *port) serve(ln net.Listener) error {
	for {
		c, err := ln.Accept()
		switch {
		case err == nil:
			_, splits := ln.(splitListener)
			pt.accept(c, splits)
		case errors.Is(err, net.ErrClosed):
			return nil
		default:
			pt.proxy.log.Warn("accept failed", "port", pt.name, "err", err)
			select {
			case <-time.After(acceptRetryDelay):
			case <-pt.proxy.done:
				return nil
			}
		}
	}
}

func (pt *port) accept(c net.Conn, splits bool) {
	first := make([]byte, header.ProbeSize)
	sent := socket.Peek(c, first)
	if header.IsProbe(first[:sent]) {
		go pt.answerProbe(c, first)
		return
	}
	if pt.refuseForFiles(c) {
		return
	}
	pt.stats.accepted.Add(1)
	if tcp, ok := c.(*net.TCPConn); ok {
		_ = tcp.SetKeepAliveConfig(keepAlive)
	}
	s := newSession(pt, c)
	s.sentFirst = sent > 0
	s.split.enabled = splits && pt.proxy.opt.Split.Changes != nil
	err := pt.add(s)
	switch {
	case err == nil:
		pt.proxy.running.Add(1)
		go s.run()
		return
	case errors.Is(err, errTooMany):
		pt.stats.refused.Add(1)
		pt.stats.loginFailed(CauseConnections)
		pt.proxy.log.Debug("session refused", "port", pt.name, "client", s.addr(), "err", err)
		_ = s.socket.SetWriteDeadline(time.Now().Add(errorWriteTimeout))
		_, _ = s.socket.Write(wire.AppendError(nil, 0, *s.excess.Load()))
	}
	_ = s.socket.Close()
}
