package proxy

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// Both ports share the master's connections. At a limit, a session of the read-write port (a writer) displaces
// one of the read-only port (a reader).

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
}

// takePlace counts the session's new connection toward the limit of the local server.
func (s *session) takePlace(ctx context.Context, limit int) (place, bool) {
	p := s.port.proxy
	reserved, entitled := s.reservedSessions(limit)
	if s.port.rw && p.served.readersFill(limit-reserved) {
		reserved = 0 // the owners of those places can displace readers too
	}
	for deadline := time.Now().Add(displaceTimeout); s.port.rw && ctx.Err() == nil && time.Now().Before(deadline); {
		if taken, ok := p.served.take(limit-reserved, 0, entitled, false); ok {
			return taken, true
		}
		if !p.served.readersFill(limit - reserved) {
			break
		}
		if p.freePlace(limit - reserved) {
			deadline = time.Now().Add(displaceTimeout)
		} else {
			await(nil, s.done, minRetryDelay) // the readers are just connecting or closing
		}
	}
	return p.served.take(limit-reserved, p.spareSessions(), entitled, !s.port.rw)
}

// freePlace displaces a reader if the server is still full. It returns false if it finds none.
func (p *Proxy) freePlace(limit int) bool {
	p.displacement.mu.Lock()
	defer p.displacement.mu.Unlock()
	return !p.served.readersFill(limit) || p.displace(p.localReaders(), "engine.max_connections")
}

// freeUserPlace displaces the readers of a user whose limit would refuse the session's login.
func (s *session) freeUserPlace(user string) {
	p := s.port.proxy
	s.mu.Lock()
	writer := s.port.gated(s.target)
	s.mu.Unlock()
	if _, unlimited := p.displacement.unlimited.Load(user); unlimited || !writer || p.opt.UserSessions == nil {
		return
	}
	readers := func() []reader {
		return slices.DeleteFunc(p.localReaders(), func(r reader) bool { return r.User != user })
	}
	if len(readers()) == 0 {
		return
	}
	socket.HandOff(s.socket)
	limit := p.userLimit(user)
	if limit == 0 {
		p.displacement.unlimited.Store(user, true)
		time.AfterFunc(unlimitedFor, func() { p.displacement.unlimited.Delete(user) })
		return
	}
	p.displacement.mu.Lock()
	defer p.displacement.mu.Unlock()
	present, vacant := p.occupancy(func(name string) bool { return name == user })
	for range present + vacant - limit {
		p.displace(readers(), "the account's max_user_connections")
	}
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
