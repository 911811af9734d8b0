package proxy

import (
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/client"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
)

// A session of the read-write port can go on at another master when it is between two
// transactions: the proxy that its client is connected to logs in there, sets up what the session
// had set up, and holds back what the client sends meanwhile. What was sent to one server is sent to
// another one only if it is proven that it was not carried out: see farewell.go and doubt.go.
//
// A session that the master's proxy got from another member does not move: its connection ends,
// and the member moves the client.

// away is a session between two servers. The session's mu guards it.
type away struct {
	now   bool
	back  chan struct{} // closed when the session goes on
	since time.Time
	// alone says that the old server, or its proxy, has ended the connection: if the route is the
	// same as before, it was for this session alone (KILL, wait_timeout), which then ends.
	alone    bool
	epoch    uint64 // an instance of the old server's epoch; 0 if it is not known
	version  uint64 // of the route to the old server
	password string
	old      net.Conn // the connection to the old master's proxy, if commands may come back
	taken    bool     // they have
	unsent   []byte   // which ones
	doubt    *doubt   // set if an answer is lost: see lose
	ends     bool     // the session does not go on when its client has that answer
	login    bool     // the client has not been told yet that it is logged in
}

// errSent is wrapped when the new server may have carried out a command: nothing is repeated then.
var errSent = errors.New("its outcome is not known")

var errEnded = errors.New("the server has ended the session")

// holds tells what the client would lose if its session ended now, or went on elsewhere.
func (t *talk) holds() string {
	if !t.memory.on {
		return ""
	}
	return t.memory.Stays()
}

// lost is what a client is told whose session ends.
func (t *talk) lost(reason string) failure {
	if held := t.holds(); held != "" {
		reason += "; it held " + held + ", which no other node has"
	}
	return lost(reason)
}

// mover is what a session does to go on at another server.
type mover struct{ *session }

func move(s *session) mover { return mover{s} }

// isAway reports whether the session is to go on at another server.
func (s mover) isAway() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.away.now && s.why == nil
}

// leave takes the session off its server if it can go on at another one. The caller holds mu. The
// session's owner connects it again.
func (s mover) leave() bool {
	t := &s.talk
	if !t.memory.on || t.aside.next != nil || s.hopped || s.why != nil || s.away.now || !s.open || s.eof || s.port.draining().all ||
		!t.idle() || t.inTransaction() || t.last == wire.ComQuit || !t.memory.moves() {
		return false
	}
	password, ok := s.password()
	if !ok {
		return false
	}
	s.goAway(away{password: password})
	return true
}

// goAway takes the session off its server. The caller holds mu.
func (s mover) goAway(a away) {
	a.now, a.back, a.since, a.version = true, make(chan struct{}), time.Now(), s.away.version
	if m := &s.talk.marks; m.known {
		a.epoch = m.at
	}
	s.away = a
	s.dropServer()
	close(s.left)
	s.left = make(chan struct{})
}

// password is what the session can log in with elsewhere; false if it must not, or cannot.
func (s mover) password() (string, bool) {
	m, p := &s.talk.memory, s.port.proxy
	if p.hidden.lately() {
		return "", false
	}
	password, ok := p.opt.Passwords.find(m.who.User, m.nonce, m.who.Answer)
	return string(password), ok || len(m.who.Answer) == 0
}

// dropServer closes the server's connection. The caller holds mu.
func (s mover) dropServer() {
	if s.server != nil {
		closeNow(s.server)
	}
	s.server, s.open = nil, false
}

// serverEnded is called when the server has sent its last byte. It answers true if the session goes
// on at another one.
func (s mover) serverEnded() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.away.now || s.why != nil {
		return s.away.now && s.why == nil
	}
	if s.port.rw && s.lose() {
		s.away.alone = true
		return true
	}
	if s.talk.waiting > 0 && s.talk.marks.known && s.talk.last != wire.ComQuit { // the master's proxy leaves it to this one
		s.conclude(endCut)
		s.why.failure = s.talk.lost("the connection to the master is lost")
		return false
	}
	if s.port.rw && s.talk.phase == phaseAuth && s.talk.turn == user {
		s.conclude(endCut)
		s.why.failure = notLoggedIn
		return false
	}
	// A client that has lost something is told, if the server has not said why it ends.
	if t := &s.talk; t.idle() && t.last != wire.ComQuit && !t.memory.Vague && t.holds() != "" {
		s.conclude(endCut)
		s.why.failure = t.lost("its server has ended it")
	}
	return false
}

// next is asked when a server has not taken the rest of what the client said. It returns the server
// that is to take it, nil if there is none: then the client is heard further if nobody waits for an
// answer.
//
// What a server may have taken is not sent to another one: see leave and sent.
func (s mover) next(old net.Conn, rest []byte) (server net.Conn, forward []byte, goesOn bool) {
	socket.Leave(s.socket)
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.away.now && s.server == old && s.why == nil && (s.talk.decidable() || s.waitsForLogin()) { // carry comes to the server's end, too
		left := s.left
		s.mu.Unlock()
		select {
		case <-left:
		case <-s.done:
		}
		s.mu.Lock()
	}
	if !s.away.now && s.server == old {
		return nil, nil, s.why == nil && s.talk.idle() && s.talk.last != wire.ComQuit
	}
	s.awaitReturn()
	again := s.talk.again
	switch {
	case s.why != nil:
		return nil, nil, false
	case again == nil: // it has left: the rest closes statements that the new server does not have
		return s.server, nil, true
	case again.old == old:
		forward, err := again.take(rest)
		if err == nil && len(again.held) == 0 {
			return s.server, forward, true
		}
	}
	s.conclude(endCut)
	s.why.failure = lost("another node is the master now, and only a part of what was asked has reached it")
	s.wake()
	return nil, nil, false
}

// awaitReturn waits until the session has a server again, or is over. The caller holds mu.
func (s mover) awaitReturn() {
	socket.Leave(s.socket)
	for s.away.now && s.why == nil {
		back := s.away.back
		s.mu.Unlock()
		select {
		case <-back:
		case <-s.done:
		}
		s.mu.Lock()
	}
}

// sent is called when the old master's proxy has said farewell: what was not answered before was not
// carried out, and comes back. It answers false if the session cannot go on elsewhere, and is over when
// its client has got the last bytes. The caller holds mu.
func (s mover) sent() bool {
	t := &s.talk
	m := t.memory
	m.Memory = m.Undone()
	password, ok := s.password()
	if t.aside.next == nil && !s.eof && t.phase == phaseCommand && !t.inTransaction() && t.last != wire.ComQuit && m.moves() && ok {
		old := s.server
		s.server = nil // it has more to say
		s.goAway(away{password: password, old: old})
		return true
	}
	waits := t.waiting > 0
	s.conclude(endClosed)
	if waits {
		s.why.failure = notDone(errStays.Error())
	}
	return waits
}

// notDone is what a client is told whose last command no server has carried out.
func notDone(reason string) failure {
	return failure{codeShutdown, stateLost, "phxsql: another node is the master now, and the session was ended: " + reason + "; nothing was done: connect again"}
}

// goesOn is called when nothing more comes from the server. It takes back what the old master's proxy
// has not carried out, and answers true if the session goes on at another server.
func (s mover) goesOn() bool {
	s.mu.Lock()
	old, taken, got := s.away.old, s.away.taken, s.talk.farewell.back
	s.mu.Unlock()
	if old == nil || taken {
		return s.isAway()
	}
	unsent, err := takeBack(old, s.down, got)
	closeNow(old)
	s.mu.Lock()
	s.away.taken, s.away.unsent = true, unsent
	s.mu.Unlock()
	if err != nil {
		s.finish(ending{kind: endCut, failure: notDone(err.Error())})
	}
	return s.isAway()
}

// closeNow closes a connection to a server without the goodbye of TLS, which may wait.
func closeNow(c net.Conn) {
	if t, ok := c.(tlsConn); ok {
		c = t.below
	}
	_ = c.Close()
}

// resume goes on at a new server, which has sent its greeting. It answers true when it is to be
// tried again with another connection.
func (s mover) resume(greeting []byte) (again bool) {
	greeting = clone(greeting)
	s.down.release()
	s.mu.Lock()
	login := s.away.login
	s.mu.Unlock()
	err := s.clear()
	if err == nil && !login && s.port.proxy.hidden.now() {
		err = errHidden
	}
	if err == nil {
		err = s.restore(greeting)
	}
	if err == nil {
		return s.carry(nil)
	}
	p := s.port.proxy
	p.log.Debug("session does not go on", "port", s.port.name, "client", s.addr(), "err", err)
	var refused *wire.Error
	s.mu.Lock()
	over := s.why != nil || time.Since(s.away.since) > p.limits.Load().hold
	if errors.Is(err, errSent) {
		s.mu.Unlock()
		s.finish(ending{kind: endCut, failure: lost("another node became the master, and was lost again")})
		return false
	}
	if !over && !errors.As(err, &refused) && !errors.Is(err, errProtocol) && !errors.Is(err, client.ErrProtocol) &&
		!errors.Is(err, errLost) && !errors.Is(err, errHidden) && !errors.Is(err, errUnclear) {
		s.dropServer()
		s.mu.Unlock()
		return await(nil, s.done, retryLast)
	}
	told := s.failed(err)
	s.mu.Unlock()
	s.finish(ending{kind: endCut, failure: told})
	return false
}

// restore logs in at the new server and makes the session there what it was.
func (s mover) restore(greeting []byte) error {
	s.mu.Lock()
	if s.why != nil {
		s.mu.Unlock()
		return errInterrupted
	}
	_ = s.server.SetDeadline(time.Now().Add(s.port.proxy.opt.LoginLimit))
	d := newDialogue(&readAhead{s.server, greeting}, s.talk.caps, s.target.Kind == RouteLocal && !s.talk.overTCP)
	memory, password, secure, unsent := s.talk.memory, s.away.password, s.talk.secure, s.away.unsent
	again := &renumbered{old: s.away.old, from: s.talk.numbers, caps: d.caps}
	s.mu.Unlock()
	memory.Memory = memory.Undone()
	if mentions(unsent, countNames) || memory.inserted && mentions(unsent, idNames) {
		return errLost
	}

	g, err := d.greeting()
	if err != nil {
		return err
	}
	login := memory.who
	if login.Capabilities = d.caps &^ wire.CapSSL; memory.Schema != "" {
		login.Database = memory.Schema
		login.Capabilities |= wire.CapConnectWithDB
	}
	login.Plugin, login.Answer = wire.CachingSHA2, wire.Scramble(password, g.Nonce)
	inner := false
	if secure {
		if inner, err = s.secureServer(&d, &login); err != nil {
			return err
		}
	}
	if err := d.login(&login, password, g.Nonce); err != nil {
		return err
	}
	if err := d.restore(&memory); err != nil {
		return err
	}
	if again.to, err = d.prepare(&memory); err != nil {
		return err
	}
	if unsent, err = again.take(unsent); err != nil {
		return err
	}
	if len(unsent) > 0 {
		if _, err := d.conn.NetConn().Write(unsent); err != nil {
			return fmt.Errorf("repeat what was not done: %w: %w", err, errSent)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.why != nil {
		return errInterrupted
	}
	_ = s.server.SetDeadline(time.Time{})
	t := &s.talk
	if err := s.tell(d.status); err != nil {
		return err
	}
	t.greet, t.status, t.answer, t.bare = g, d.status, answer{status: d.status}, secure && !inner
	if t.marks.local {
		t.marks.now = s.port.chosen(true)
		t.marks.answered()
		t.marks.known = t.marks.known && s.port.proxy.opt.Gate()
	}
	if t.flight.after = 0; len(unsent) > 0 { // the mark of this server counts
		t.flight = flight{sent: clone(unsent[:min(len(unsent), maxFlight)]), size: len(unsent), alone: t.waiting == 1}
	}
	if t.numbers, t.again = again.to, nil; again.old != nil {
		t.again = again
	}
	t.memory.moved, t.memory.counts, t.memory.lastID = true, len(unsent) == 0 && !s.away.login, t.memory.inserted || t.memory.lastID
	close(s.away.back)
	s.away = away{version: s.away.version}
	return nil
}

// secureServer makes the connection to the server a TLS connection, if the way on needs one.
func (s mover) secureServer(d *dialogue, login *wire.Login) (bool, error) {
	inner, err := s.port.proxy.innerTLS(s.target, wire.AppendPacket(nil, 1, login.Append(nil)), s.certificate)
	if inner == nil || err != nil {
		return false, err
	}
	if err := d.conn.StartTLS(login, func() (net.Conn, error) { return tlsToServer(s.server, inner) }); err != nil {
		return false, err
	}
	server := d.conn.NetConn()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.server, s.down = server, newSource(server)
	return true, nil
}
