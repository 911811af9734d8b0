package proxy

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
)

// When a limit on sessions has been reached, the proxy accepts Options.SpareSessions further
// connections, so that an administrator can log in and end other sessions. Such a connection is
// refused at its login, unless Options.MayUseSpare accepts its user name.

// spareLookupTimeout limits the check whether a user may exceed a limit on sessions; see
// Options.MayUseSpare. It is MySQL's connect_timeout, because a server at its limit is often slow.
const spareLookupTimeout = 10 * time.Second

// spareSessions returns the number of sessions that may exceed a limit.
func (p *Proxy) spareSessions() int {
	if p.opt.MayUseSpare == nil {
		return 0
	}
	return p.opt.SpareSessions
}

// mayUseSpare reports whether a user may exceed a limit on sessions.
func (p *Proxy) mayUseSpare(user string) bool {
	return p.spareUsers.Get(user, func() bool {
		ctx, cancel := context.WithTimeout(context.Background(), spareLookupTimeout)
		defer cancel()
		return p.opt.MayUseSpare(ctx, user)
	})
}

// takeSpare is called if the session's new connection to the local server exceeds the limit
// Options.ServerSessions. Only some users may exceed that limit. For a new session, the user is
// checked later, at the login; see admitLogin. For a migrating session, the user is already known,
// so takeSpare checks it immediately and returns errServerFull if the check fails.
func (s *session) takeSpare() error {
	if s.migration.inProgress() {
		if !s.port.proxy.mayUseSpare(s.handshake.Login.User) {
			return errServerFull
		}
		return nil
	}
	s.excess.Store(new(serverFull))
	return nil
}

// admitLogin is called when the client's login packet has been parsed, and before it is sent to the
// server. If the session exceeds a limit that applies to its user, admitLogin sends an error with
// the given sequence number, and returns that error.
func (s *session) admitLogin(user string, seq byte) error {
	excess := s.excess.Swap(nil)
	if excess != nil {
		socket.HandOff(s.socket)
	}
	if excess == nil || s.port.proxy.mayUseSpare(user) {
		excess = s.admitUser(user)
	}
	if excess == nil {
		return nil
	}
	_ = s.write(wire.AppendError(nil, seq, *excess)) // the session ends in any case
	return excess
}

// admitUser applies the limit on the sessions of a user, and returns the refusal if there is one.
func (s *session) admitUser(user string) *wire.Error {
	if s.freeUserPlace(user) {
		return nil
	}
	return s.checkUserLimit(user)
}
