package proxy

import (
	"bytes"
	"context"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// A client's node cannot tell whether it has lost the master, or only its connection. In the second case, the master
// gives the session's locks to rivals, and the session must not claim them after a later failover. The master
// therefore keeps the server's connection open until the log says so, or until its epoch has ended.

const (
	revocationTimeout = 2 * time.Second
	revocationRetry   = 20 * time.Millisecond
	// maxRevocations limits the connections in one log entry.
	maxRevocations = 2000
)

// holding is what the master knows about the locks of a session on its server. The session's mu guards it.
type holding struct {
	named        bool // the session has mentioned GET_LOCK
	revoked      bool
	serverClosed bool
}

// revocation is a connection that waits for its release.
type revocation struct {
	serverClosed bool
	epoch        uint64
	connection   uint32
	release      func() // can be called repeatedly
}

// revocations is the queue of a node. It has a goroutine while it is not empty.
type revocations struct {
	mu      sync.Mutex
	pending []revocation
}

// noteNamedLocks is the stage that notices that a session may acquire a lock that it could claim.
func (d *dispatcher) noteNamedLocks() result {
	s := d.s
	if hasText(d.payload[0]) && mentionsGetLock(d.payload) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.stages.holding.named = true
	}
	return next()
}

func mentionsGetLock(text []byte) bool {
	const function, underscore = "get_lock", len("get")
	for len(text) >= len(function) {
		at := bytes.IndexByte(text[underscore:], '_')
		if at < 0 || at+len(function) > len(text) {
			return false
		}
		if bytes.EqualFold(text[at:at+len(function)], []byte(function)) {
			return true
		}
		text = text[at+1:]
	}
	return false
}

// postponeRelease reports whether the server must not end the session yet. It then calls the function later. The
// caller holds mu.
func (s *session) postponeRelease(release func()) bool {
	p, h := s.port.proxy, s.stages.holding
	mayClaim := p.opt.Recovery != nil && s.port.gated(s.target) && s.handshake.Phase == protocol.PhaseCommand &&
		(s.role == roleForwarded || (s.migration.stage == attached && s.migration.applies())) && !s.conversation.Ending()
	if !mayClaim || h.revoked || !s.mayHoldLocks() {
		return false
	}
	q := &p.revocations
	q.mu.Lock()
	defer q.mu.Unlock()
	q.pending = append(q.pending, revocation{h.serverClosed, p.epoch.Load(), s.handshake.Greeting.Connection, sync.OnceFunc(release)})
	if len(q.pending) == 1 {
		go p.revokePending()
	}
	return true
}

// mayHoldLocks reports whether the session may hold locks that it could claim. The caller holds mu.
func (s *session) mayHoldLocks() bool {
	return s.stages.holding.named || mayBeInTransaction(&s.conversation)
}

// closeServer ends the session's use of its server's connection. The caller holds mu.
func (s *session) closeServer() {
	server := transportOf(s.server)
	if s.postponeRelease(func() { _ = server.Close() }) {
		_ = server.SetDeadline(past)
	} else {
		_ = server.Close()
	}
	s.stages.holding = holding{named: s.stages.holding.named}
}

// closeServerWrite tells the server that the client has closed its side.
func (s *session) closeServerWrite(server halfCloser) {
	closeWrite := func() {
		s.mu.Lock()
		s.stages.holding.revoked = true
		s.mu.Unlock()
		_ = server.CloseWrite()
	}
	s.mu.Lock()
	postponed := s.postponeRelease(func() { go closeWrite() })
	s.mu.Unlock()
	if !postponed {
		closeWrite()
	}
}

// transportOf returns the connection below TLS, because closing TLS can block.
func transportOf(c net.Conn) net.Conn {
	if t, ok := c.(tlsConn); ok {
		return t.transport
	}
	return c
}

func (p *Proxy) revokePending() {
	q := &p.revocations
	for more := true; more; {
		q.mu.Lock()
		batch := q.pending[:min(len(q.pending), maxRevocations)]
		q.mu.Unlock()
		if !p.revoke(batch) && await(nil, p.done, revocationRetry) {
			continue
		}
		for _, r := range batch {
			r.release()
		}
		q.mu.Lock()
		q.pending = slices.Clone(q.pending[len(batch):])
		more = len(q.pending) > 0
		q.mu.Unlock()
	}
}

// revoke reports whether the connections can be released.
func (p *Proxy) revoke(batch []revocation) bool {
	serves := p.opt.Gate()
	var connections []uint32
	for _, r := range batch {
		current := r.epoch == p.epoch.Load()
		if current {
			connections = append(connections, r.connection)
		}
		if !current || r.serverClosed {
			r.release()
		}
	}
	if len(connections) == 0 || p.rw.routeFor(false).route.isRemote() {
		return true
	}
	if !serves || (slices.ContainsFunc(batch, func(r revocation) bool { return r.serverClosed }) && !p.serverResponds()) {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), revocationTimeout)
	defer cancel()
	return p.opt.Recovery.Revoke(ctx, connections) == nil
}

// LockHolders returns the local server's connections whose locks may move to the next master. They must
// outlast all other clients, and the server's writes.
func (p *Proxy) LockHolders() (connections []uint32) {
	for _, s := range p.rw.all() {
		s.mu.Lock()
		if s.mayHoldLocks() && s.server != nil && s.target.Kind == RouteLocal {
			connections = append(connections, s.handshake.Greeting.Connection)
		}
		s.mu.Unlock()
	}
	q := &p.revocations
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, r := range q.pending {
		connections = append(connections, r.connection)
	}
	return connections
}
