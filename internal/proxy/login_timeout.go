package proxy

import (
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// SetLoginTimeout sets how long a new client may take to send its credentials, as MySQL's connect_timeout does.
// The server itself limits the later packets. A timeout above Options.LoginLimit also extends that limit.
func (p *Proxy) SetLoginTimeout(timeout time.Duration) { p.loginTimeout.Store(int64(timeout)) }

// limitLogin ends the session if its first login is too slow, unless stop is called before.
func (s *session) limitLogin() (stop func()) {
	timeout := time.Duration(s.port.proxy.loginTimeout.Load())
	request := time.AfterFunc(timeout, func() { s.requirePhase(protocol.PhaseAuth) })
	total := time.AfterFunc(max(timeout, s.port.proxy.opt.LoginLimit), func() { s.requirePhase(protocol.PhaseCommand) })
	return func() {
		request.Stop()
		total.Stop()
	}
}

func (s *session) requirePhase(phase protocol.Phase) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h := &s.handshake
	if s.source != nil {
		h = &s.source.handshake
	}
	if h.Connecting() && h.Phase < phase {
		s.stop(ending{kind: endRefused, failure: failure(wire.CodeBadHandshake, stateLost, loginTimedOut)})
	}
}
