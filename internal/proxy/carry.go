package proxy

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
)

// carry brings server bytes to the client until one of them ends or the session
// is finished. It is given the first bytes. It answers true when the server is to be
// connected again: see arrived.
func (s *session) carry(first []byte) (again bool) {
	defer func() { s.down.release() }()
	gated := s.port.gated(s.target)
	switch mark, again := s.mark(); {
	case again:
		return s.disconnect()
	case mark:
		if _, err := s.client.Write([]byte(hopMark)); err != nil {
			return false
		}
	}
	greeting := clone(first)
	for b := first; len(b) == 0 || s.deliver(b, gated); {
		s.down.release()
		if greeting != nil {
			awaited, login, again := s.awaitLogin(greeting)
			if !login {
				return again && s.disconnect()
			}
			if awaited {
				greeting = nil
			}
		}
		if greeting == nil {
			if over, _ := s.down.each(func(b []byte) bool { return s.deliver(b, gated) }); over {
				break
			}
			return move(s).serverEnded()
		}
		var err error
		if b, err = s.down.next(); len(b) == 0 || err != nil {
			return move(s).serverEnded()
		}
	}
	return move(s).goesOn()
}

// mark says what must precede the greeting. A forwarded client's needs a mark; if the server
// was shown another address than that client's, it must be connected again. From now on a
// header is late: see arrived.
func (s *session) mark() (mark, again bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.greeted = true
	if !s.hopped || !s.hop.awaits {
		return false, false
	}
	return true, s.shown.IsValid() && s.shown != s.hop.client
}

// disconnect takes the session back to where it had no server. Nobody has logged in yet. It
// answers false when the session is over.
func (s *session) disconnect() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.why != nil {
		return false
	}
	_ = s.server.Close()
	s.server, s.open, s.greeted, s.talk = nil, false, false, talk{}
	s.opened, s.late = make(chan struct{}), make(chan struct{})
	return true
}

// awaitLogin waits, when the greeting is delivered, until the client's login is on its way:
// if the client asks for TLS, the connection to the server may become another one. It answers
// no login when the session is over, or the server must be connected again. It does not wait
// while no greeting is there: a server that refuses the client's address says so in place of a
// greeting, and closes.
//
// If a header says late that the client was forwarded, the member that has sent it drops the
// greeting that it got, and waits for one with a mark.
func (s *session) awaitLogin(greeting []byte) (awaited, login, again bool) {
	s.mu.Lock()
	awaited = s.talk.phase == phaseLogin && !s.talk.login.change
	s.mu.Unlock()
	if !awaited {
		return false, true, false
	}
	late := s.late
	for {
		select {
		case <-s.asked:
			return true, true, false
		case <-late:
			if _, again := s.mark(); again || len(greeting) < wire.HeaderSize || len(greeting) != wire.HeaderSize+wire.PayloadLen(greeting) {
				return true, false, true
			}
			if _, err := s.client.Write(append([]byte(hopMark), greeting...)); err != nil {
				return true, false, false
			}
			late = nil
		case <-s.done:
			return true, false, false
		}
	}
}

// deliver writes bytes that were read from the server to the client. It answers
// false when the session is over.
func (s *session) deliver(b []byte, gated bool) bool {
	chosen := s.port.chosen(gated) // before the gate is looked at
	if gated && !s.port.proxy.opt.Gate() && !move(s).awaitGate() {
		return false
	}
	s.mu.Lock()
	if s.why != nil || s.away.now {
		s.mu.Unlock()
		return false
	}
	if a := &s.talk.aside; a.begun {
		x := a.next
		s.mu.Unlock()
		s.down.leave()
		x.receive(b)
		return true
	}
	if !s.writing.TryLock() { // an answer in place of the server comes behind these bytes
		s.down.leave()
		s.writing.Lock()
	}
	defer s.writing.Unlock()
	s.talk.marks.now = chosen
	s.talk.marks.tells = gated && s.hopped && s.hop.asks && s.talk.marks.chosen != nil
	s.talk.followServer(b)
	b = s.talk.marks.with(s.talk.forClient(b))
	s.moves++
	answer := s.talk.toServer
	s.talk.toServer = nil
	last := false
	if s.talk.farewell.said {
		last = !move(s).sent()
	} else {
		last = s.isLast(gated)
	}
	moves := s.away.now || s.why != nil
	client, server := s.client, s.server
	if last && move(s).saysFarewell() {
		s.marked, last = true, false
		b = append(clone(b), hopMark...)
	}
	s.mu.Unlock()
	s.port.stats.toClient.Add(uint64(len(b)))
	if last {
		_ = writeLast(client, s.socket, b)
		return false
	}
	if len(answer) > 0 {
		if _, err := server.Write(answer); err != nil {
			return false
		}
	}
	if len(b) == 0 {
		return !moves
	}
	_, err := client.Write(b)
	return err == nil && !moves
}

// awaitGate holds an answer back while this node is not sure to be the master. It answers false when the
// session is over, or has left its server: then nobody gets the answer.
//
// If the gate opens again, no other node was the master meanwhile: before it opens for another epoch,
// all sessions are cut.
func (s mover) awaitGate() bool {
	s.down.leave()
	tick := time.NewTicker(retryFirst)
	defer tick.Stop()
	for limit := time.Now().Add(gateLimit); time.Now().Before(limit); {
		s.mu.Lock()
		left := s.left
		over := s.why != nil || s.away.now
		s.mu.Unlock()
		if over {
			return false
		}
		select {
		case <-tick.C:
		case <-left:
			return false
		case <-s.done:
			return false
		}
		if s.port.proxy.opt.Gate() {
			return true
		}
	}
	const reason = "this node is no longer sure to be the master (its lease has run out)"
	if s.mu.Lock(); s.lose() {
		s.mu.Unlock()
		return false
	}
	s.mu.Unlock()
	s.finish(ending{kind: endCut, failure: lost(reason)})
	return false
}

// isLast reports whether the bytes that are about to be written are the
// session's last: it is drained, or the member that serves it has closed it. The
// client then learns that together with its answer, before it can send the next
// command. The caller holds mu.
func (s *session) isLast(local bool) bool {
	if s.talk.phase != phaseOpaque && !s.talk.idle() {
		return false
	}
	if s.target.Kind == RouteRemote && s.down.ended() {
		if move(s).lose() {
			s.away.alone = true
			return false
		}
		s.conclude(endClosed)
		return true
	}
	if d := s.port.drain.Load(); d == nil || !local && !d.all {
		return false
	}
	if s.talk.phase == phaseOpaque || s.talk.inTransaction() || s.talk.restless() || s.talk.holds() != "" {
		return false
	}
	if time.Since(s.born) < settleTime || unread(s.socket) || move(s).leave() {
		return false
	}
	s.conclude(endDrained)
	return true
}

// conclude sets the session's end without waking anybody: the owner writes the
// last bytes first. The caller holds mu.
func (s *session) conclude(k endKind) {
	s.why = &ending{kind: k}
	close(s.done)
	_ = s.client.SetReadDeadline(past)
}

// up brings client bytes to the server.
func (s *session) up() {
	defer close(s.upDone)
	src := newSource(s.client)
	defer func() { src.release() }()
	b, err := s.start(src)
	if err != nil || len(b) == 0 {
		s.clientEnded(err)
		return
	}
	for goesOn := s.accept(b); goesOn; {
		src.release()
		if src.conn != s.client { // it has become a TLS connection
			src = newSource(s.client)
		}
		stopped, err := src.each(func(b []byte) bool {
			goesOn = s.accept(b)
			return goesOn && src.conn == s.client
		})
		if !stopped {
			s.clientEnded(err)
			return
		}
	}
}

// start reads the client's first bytes, takes a hop header off, and waits for
// the server.
func (s *session) start(src *source) ([]byte, error) {
	b, err := src.next()
	switch {
	case err != nil || len(b) == 0:
	case s.trusted:
		b, err = s.takeProxied(src, b)
	case startsHop(b):
		b, err = s.takeHop(src, b)
	default:
		close(s.heard)
	}
	if err != nil || len(b) == 0 {
		return nil, err
	}
	s.mu.Lock()
	opened := s.opened
	s.mu.Unlock()
	select {
	case <-opened:
		return b, nil
	case <-s.done:
		return nil, errInterrupted
	}
}

// takeHop reads the rest of a hop header and returns what the client itself has
// sent behind it.
func (s *session) takeHop(src *source, b []byte) ([]byte, error) {
	opt := &s.port.proxy.opt
	buf := clone(b)
	for {
		h, n, err := parseHop(buf, opt.ProofsOf)
		if err == nil && !s.port.rw {
			err = fmt.Errorf("read hop: members forward to the read-write port only: %w", errHop)
		}
		if err != nil {
			s.refuseHop(err)
			return nil, err
		}
		if n > 0 {
			s.arrived(h)
			if buf = buf[n:]; len(buf) > 0 {
				return buf, nil
			}
			src.release()
			return src.next()
		}
		src.release()
		if b, err = src.next(); err != nil || len(b) == 0 {
			return nil, err
		}
		buf = append(buf, b...)
	}
}

// arrived notes that another member has forwarded this connection. If the
// session was on its way to a third one, it turns back.
func (s *session) arrived(h hop) {
	s.port.stats.hops.Add(1)
	s.mu.Lock()
	s.hop, s.hopped = h, true
	close(s.heard)
	if h.awaits && s.greeted && s.target.Kind == RouteLocal {
		close(s.late)
	}
	astray := s.target.away()
	if astray && !s.open && s.attempt != nil {
		s.attempt()
	}
	astray = astray && s.open
	s.mu.Unlock()
	if astray {
		s.finish(ending{kind: endRefused})
	}
}

func (s *session) refuseHop(err error) {
	s.port.proxy.log.Warn("hop refused", "port", s.port.name, "from", s.client.RemoteAddr().String(), "err", err)
	s.finish(ending{kind: endRefused, failure: failure{codeBadHop, stateRefused, "phxsql: " + err.Error()}})
}

// accept takes bytes from the client. It answers false when no more are wanted.
func (s *session) accept(b []byte) bool {
	reader{s}.await(b)
	s.mu.Lock()
	if s.away.now {
		move(s).awaitReturn()
	}
	if s.why != nil {
		s.mu.Unlock()
		s.dropped(b)
		return false
	}
	s.talk.again = nil
	waited := s.talk.waiting
	s.talk.passesCompression = s.hopped
	forward, reply, err := s.talk.followClient(b)
	unpack(s)
	if !s.hopped {
		s.talk.departs(forward, waited)
	}
	s.moves++
	secure, server, aside := s.talk.wantsTLS, s.server, s.talk.aside.next != nil
	s.mu.Unlock()
	s.port.stats.fromClient.Add(uint64(len(b)))
	if secure {
		socket.Leave(s.socket)
		login, err := s.endTLS(forward)
		if err != nil {
			s.port.proxy.log.Debug("login failed", "port", s.port.name, "client", s.addr(), "err", err)
			s.finish(ending{kind: endRefused})
			return false
		}
		return s.accept(login)
	}
	if len(reply) > 0 {
		if _, werr := s.client.Write(reply); werr != nil {
			err = errors.Join(err, werr)
		}
	}
	if err != nil {
		s.port.proxy.log.Debug("login failed", "port", s.port.name, "client", s.addr(), "err", err)
		s.finish(ending{kind: endRefused})
		return false
	}
	for len(forward) > 0 {
		s.loginSent.Do(func() { close(s.asked) })
		n, err := server.Write(forward)
		if err == nil {
			break
		}
		// The server has closed; carry reads what it still had to say.
		next, rest, goesOn := move(s).next(server, forward[n:])
		if next == nil {
			return goesOn
		}
		server, forward = next, rest
	}
	if aside {
		socket.Leave(s.socket)
	}
	return !aside || s.answerAside()
}

// clientEnded handles the end of the client's bytes. A client that has closed
// its side still gets what the server answers.
func (s *session) clientEnded(err error) {
	s.mu.Lock()
	s.eof = err == nil || errors.Is(err, io.EOF)
	half, ok := s.server.(halfCloser)
	live := s.open && s.eof && ok
	s.mu.Unlock()
	if live {
		s.loginSent.Do(func() { close(s.asked) }) // none will come: the server says how it ends
		_ = half.CloseWrite()
		return
	}
	s.finish(ending{kind: endClosed})
}
