package proxy

import (
	"time"

	"github.com/phxsql/phxsql/internal/proxy/header"
)

// A member begins each forwarded connection with a hop header, and a client sends nothing before the
// greeting. The member sends the header with the last packet of the TCP handshake. It is therefore there
// when the connection is accepted, and a client need not be delayed to tell the two apart.
//
// The header comes later through a relay. The session then connects again;
// see session.markGreeting.

const (
	// headerTimeout limits the wait for the rest of a header whose first bytes have arrived.
	headerTimeout = time.Second
	// For lateHopPeriod after a late header, each connection from a member's address waits up to
	// lateHopTimeout for one.
	lateHopPeriod  = time.Minute
	lateHopTimeout = time.Millisecond
)

// awaitHop waits for the hop header of a new session, if one can be expected.
func (s *session) awaitHop() {
	p := s.port.proxy
	if s.sentFirst {
		s.awaitHeader(headerTimeout)
		return
	}
	late := p.lateHopAt.Load()
	if late == nil || time.Since(*late) > lateHopPeriod {
		return
	}
	if p.opt.Member == nil || p.opt.Member(header.Unmapped(addrPort(s.socket.RemoteAddr())).Addr()) {
		s.awaitHeader(lateHopTimeout)
	}
}

// awaitHeader reports whether the client's first bytes arrive within limit.
func (s *session) awaitHeader(limit time.Duration) bool {
	await(s.inbound.identified, s.done, limit)
	select {
	case <-s.inbound.identified:
		return true
	default:
		return false
	}
}
