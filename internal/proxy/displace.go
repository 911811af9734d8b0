package proxy

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/credential"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// Both ports share the master's connections. At a limit, a session of the read-write port (a writer) displaces
// one of the read-only port (a reader), but only when it has authenticated:
//
//   - The proxy enforces the server's limit. A writer borrows a connection beyond it, and displaces a reader when the
//     server has accepted its login.
//   - The server enforces an account's limit during the login. The proxy therefore verifies the credentials itself
//     before it passes them on. If it cannot, the server's refusal for that limit proves them, and the reader is
//     displaced for the client's next attempt.

const (
	// displaceTimeout limits the wait for a reader's connection to close. The writer may then be refused.
	displaceTimeout = time.Second
	// unlimitedFor is how long the proxy remembers that a user has no limit, which saves a query in each login.
	unlimitedFor = time.Second
)

// displacement is the state that writers share when they displace readers.
type displacement struct {
	mu        sync.Mutex // held from counting the connections until the displaced reader has gone
	unlimited sync.Map   // holds user names; see unlimitedFor

	// verified holds the sessions whose logins count toward their account's limit before the server has accepted them.
	verified sync.Map
}

// loan is a connection beyond the server's limit, on which a writer logs in.
type loan struct {
	session *session
	limit   int
}

// takePlace counts the session's new connection toward the limit of the local server.
func (s *session) takePlace(ctx context.Context, limit int) (place, bool) {
	p := s.port.proxy
	reserved, entitled := s.reservedSessions(limit)
	if s.port.rw && p.served.readersFill(limit-reserved) {
		reserved = 0 // the owners of those places can displace readers too
	}
	limit -= reserved
	for s.port.rw && ctx.Err() == nil {
		if taken, ok := p.served.take(limit, 0, entitled, false); ok {
			return taken, true
		}
		l := &loan{s, limit}
		borrowed, retry := p.served.borrow(l, p.opt.SpareSessions)
		if borrowed {
			return place{loan: l}, true
		}
		if !retry || !await(nil, s.done, minRetryDelay) {
			break
		}
	}
	return p.served.take(limit, p.spareSessions(), entitled, !s.port.rw)
}

// borrow counts a connection beyond a limit that has been reached only because of readers. Loans use the server's
// room for spare connections. One is granted even without that room, because the readers that occupy it would
// otherwise never be displaced. The result retry is set if only other loans are in the way.
func (c *servedCount) borrow(l *loan, spares int) (borrowed, retry bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	hasRoom := len(c.loans) == 0 || c.all < l.limit+spares
	if writers := c.all - c.readers; !hasRoom || writers >= l.limit {
		return false, writers-len(c.loans) < l.limit
	}
	c.all++
	if c.loans == nil {
		c.loans = map[*loan]bool{}
	}
	c.loans[l] = true
	return true, false
}

// loanOf returns a session's open loan, or nil.
func (c *servedCount) loanOf(s *session) *loan {
	c.mu.Lock()
	defer c.mu.Unlock()
	for l := range c.loans {
		if l.session == s {
			return l
		}
	}
	return nil
}

// exceeds reports whether an open loan needs a reader's place. The other loans do not count, because they may be refused.
func (c *servedCount) exceeds(l *loan) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.loans[l] && c.all-len(c.loans) >= l.limit
}

// repay makes a loan an ordinary connection.
func (c *servedCount) repay(l *loan) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.loans, l)
}

// settleLogin is called with the server's response to a login, before the client gets it. The refusal is nil for an
// accepted login.
func (s *session) settleLogin(refusal *wire.Error) {
	p := s.port.proxy
	p.displacement.verified.Delete(s)
	switch {
	case !s.port.gated(s.target):
	case refusal == nil && p.served.loanOf(s) != nil:
		s.serverReader.leave()
		s.repayPlace()
	case refusal == nil, p.opt.UserSessions == nil:
	case refusal.Code == wire.CodeUserLimit, refusal.Code == wire.CodeTooManyUserConnections:
		s.serverReader.leave()
		s.mu.Lock()
		user := s.handshake.Login.User
		s.mu.Unlock()
		s.displaceForUser(user, p.userLimit(user))
	}
}

// repayPlace is called when the session has authenticated. If it has borrowed its connection, and the server is still
// over the limit, it displaces one reader.
func (s *session) repayPlace() {
	p := s.port.proxy
	l := p.served.loanOf(s)
	if l == nil {
		return
	}
	p.displacement.mu.Lock()
	defer p.displacement.mu.Unlock()
	defer p.served.repay(l)
	for deadline := time.Now().Add(displaceTimeout); p.served.exceeds(l) && time.Now().Before(deadline); {
		if p.displace(p.localReaders(), "engine.max_connections") {
			return
		}
		await(nil, p.done, minRetryDelay) // the readers are just connecting or closing
	}
}

// freeUserPlace displaces the readers of a user whose limit would refuse the session's login, if the credentials so
// far are valid. It reports whether the login has a place, or can get one from a reader.
func (s *session) freeUserPlace(user string) bool {
	p := s.port.proxy
	s.mu.Lock()
	writer, migrates := s.port.gated(s.target), s.handshake.Phase == protocol.PhaseCommand
	s.mu.Unlock()
	if _, unlimited := p.displacement.unlimited.Load(user); unlimited || !writer || p.opt.UserSessions == nil {
		return false
	}
	if !slices.ContainsFunc(p.localReaders(), func(r reader) bool { return r.User == user }) {
		return false
	}
	socket.HandOff(s.socket)
	limit := p.userLimit(user)
	if limit == 0 {
		p.displacement.unlimited.Store(user, true)
		time.AfterFunc(unlimitedFor, func() { p.displacement.unlimited.Delete(user) })
		return false
	}
	excess, readers := s.userExcess(user, limit)
	if migrates {
		s.displaceForUser(user, limit)
	} else if s.hasValidCredentials(user) {
		p.displacement.markVerified(s)
		s.displaceForUser(user, limit)
	}
	return excess <= len(readers)
}

// hasValidCredentials reports whether the local server is known to accept what the client has sent so far.
func (s *session) hasValidCredentials(user string) bool {
	s.mu.Lock()
	secure, certified := s.handshake.Secure, s.certificate != nil
	s.mu.Unlock()
	selected, _ := s.selectAccounts(s.port.accountsAt(Local(), user).accounts)
	return slices.ContainsFunc(selected, func(a credential.Account) bool {
		return !a.Anonymous && !a.Locked && a.AdmitsTransport(secure, certified) && s.sentPasswordOf(a)
	})
}

// markVerified adds a session to verified, and removes those that have ended without a response to their login.
func (d *displacement) markVerified(s *session) {
	for other := range d.verified.Range {
		select {
		case <-other.(*session).done:
			d.verified.Delete(other)
		default:
		}
	}
	d.verified.Store(s, true)
}

// displaceForUser makes room for the session under its user's limit, which is 0 if there is none.
func (s *session) displaceForUser(user string, limit int) {
	if limit == 0 {
		return
	}
	p := s.port.proxy
	p.displacement.mu.Lock()
	defer p.displacement.mu.Unlock()
	excess, _ := s.userExcess(user, limit)
	for range excess {
		_, readers := s.userExcess(user, limit)
		p.displace(readers, "the account's max_user_connections")
	}
}

// userExcess returns by how many sessions a user would exceed its limit with this one, and the user's readers. Other
// logins with that user name count only when they have authenticated.
func (s *session) userExcess(user string, limit int) (excess int, readers []reader) {
	p := s.port.proxy
	counts := func(other *session) bool {
		other.mu.Lock()
		defer other.mu.Unlock()
		_, verified := p.displacement.verified.Load(other)
		h := &other.handshake
		return other != s && other.onLocalServer() && h.Login.User == user && (h.Phase >= protocol.PhaseCommand || verified)
	}
	readers = slices.DeleteFunc(p.localReaders(), func(r reader) bool { return !counts(r.session) })
	writers := slices.DeleteFunc(p.rw.all(), func(other *session) bool { return !counts(other) })
	_, vacant := p.occupancy(func(name string) bool { return name == user })
	return 1 + len(writers) + len(readers) + vacant - limit, readers
}

// displace ends the reader that loses least, and waits until the server has closed its connection. It returns false
// if there is none. The client is told the name of the limit.
func (p *Proxy) displace(readers []reader, limit string) bool {
	if len(readers) == 0 {
		return false
	}
	r := slices.MinFunc(readers, func(a, b reader) int {
		return cmp.Or(cmp.Compare(a.loss(), b.loss()), cmp.Compare(a.lastCommand, b.lastCommand))
	})
	reason := "a client of the read-write port needed its connection to the master (hint: read from a follower, or raise " + limit + ")"
	p.log.Warn("session terminated: it blocks other work", "connection", r.Connection, telemetry.KeyUser, r.User, telemetry.KeyReason, reason)
	p.pauseReaders()
	r.session.mu.Lock()
	r.session.endAsBlocker(reason)
	if r.session.server != nil {
		r.session.closeServer()
	}
	r.session.mu.Unlock()
	if p.opt.EndSession != nil {
		ctx, cancel := context.WithTimeout(context.Background(), displaceTimeout)
		defer cancel()
		if err := p.opt.EndSession(ctx, r.Connection); err != nil {
			p.log.Debug("a displaced session is still open", "connection", r.Connection, telemetry.KeyError, err)
		}
	}
	return true
}

// loss ranks what a client loses with the session. The client of a link loses nothing.
func (r reader) loss() int {
	switch {
	case r.Link:
		return 0
	case !r.active:
		return 1
	}
	return 2
}
