package proxy

import (
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// A login that is under way when its server is lost goes on at the next master: pools log in at any
// time, and most drivers take a connection that ends then for an error of the application. The proxy
// knows the password, or the client has to try again.

// notLoggedIn is what a client is told whose login cannot go on.
var notLoggedIn = failure{codeShutdown, stateLost, "phxsql: the connection to the master was lost before the login was answered; nothing was done: connect again"}

// waitsForLogin reports whether the client has proved who it is, and waits for the server's word.
// The caller holds mu.
func (s mover) waitsForLogin() bool {
	t, l := &s.talk, &s.talk.login
	return t.phase == phaseAuth && !l.change && l.plugin == wire.CachingSHA2 && t.caps&capsCompress == 0 &&
		(t.turn == user || l.fast) && len(l.in)+len(l.seen) == 0 && t.fromSrv.skip == 0
}

// loseLogin is lose for a login. The caller holds mu.
func (s mover) loseLogin() bool {
	t, l := &s.talk, &s.talk.login
	if !t.memory.on || s.hopped || s.why != nil || s.away.now || !s.open || s.eof || s.port.draining().all {
		return false
	}
	password, ok := s.port.proxy.opt.Passwords.find(l.user, l.nonce, l.answer)
	if !ok && len(l.answer) > 0 {
		return false
	}
	s.goAway(away{password: string(password), login: true})
	return true
}

// welcome gives the client the end of its login, when the session has a server again. The caller holds
// mu.
func (s mover) welcome(status uint16) error {
	t := &s.talk
	ok := []byte{wire.MarkOK, 0, 0, byte(status), byte(status >> 8), 0, 0}
	seq, reply := t.lastSeq+1, []byte(nil)
	if t.turn == user && len(t.login.answer) > 0 {
		reply = wire.AppendPacket(nil, seq, []byte{wire.MarkMore, wire.FastOK})
		seq++
	}
	t.loggedIn(ok)
	t.visit.loggedIn()
	return s.say(wire.AppendPacket(reply, seq, ok))
}
