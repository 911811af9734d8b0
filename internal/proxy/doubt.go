package proxy

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// When a server is lost, the log tells what has become of the command that it has not answered. The
// invariants:
//
//   - The search covers the whole rest of the epoch in which the server was the master, and begins
//     when the next epoch is chosen: no value of the old one counts any more.
//   - What the connection had committed before the command is not taken for the command's. So it is
//     one command, sent when everything before was answered, and the last answer has told how far
//     the log was.
//   - A command is sent to another server only if the log has nothing of it, and it was no part of
//     a transaction.
//   - A client is told OK only if everything that its command should do is done.
//
// A connection is known by its number, which a server does not give again before it has given
// 2^32 others, and an epoch has one server process. Clients cannot change the number that the log shows:
// that takes SESSION_VARIABLES_ADMIN.

// doubt is a command whose answer is lost.
type doubt struct {
	lost      Lost
	statement statement
	effect    effect
	sent      []byte // the command, if all of it is kept

	fate     fate
	rows, id uint64
}

var (
	errHidden  = errors.New("a stored function or a trigger may have set up in it what no other node knows")
	errUnclear = errors.New("its outcome cannot be told")
	errStays   = errors.New("it cannot go on there")
)

// lose takes the session off a server that is lost, or lost to it, if it can go on at another one, or
// the log can tell its last answer. An open transaction is rolled back then, and its client is told at
// its next statement. The caller holds mu.
func (s mover) lose() bool {
	t := &s.talk
	if s.leave() {
		return true
	}
	if s.waitsForLogin() {
		return s.loseLogin()
	}
	if !t.memory.on || t.aside.next != nil || s.hopped || s.why != nil || s.away.now || !s.open || s.eof ||
		t.last == wire.ComQuit || t.marks.chosen == nil {
		return false
	}
	m := t.memory
	m.Memory = m.Undone()
	idle := t.idle()
	password, ok := s.password()
	ends := !ok || !m.moves() || t.memory.Vague || s.port.draining().all
	if idle && ends || !idle && !t.decidable() {
		return false
	}
	a := away{password: password, ends: ends}
	if !idle {
		a.doubt = s.doubt()
	}
	t.undone = t.undone || t.inTransaction() && idle
	s.goAway(a)
	return true
}

// doubt describes the command in flight. The caller holds mu.
func (s mover) doubt() *doubt {
	t := &s.talk
	d := &doubt{statement: t.inFlight(), effect: expects}
	words := d.statement.words()
	d.lost = Lost{Epoch: t.marks.at, After: max(t.marks.at, t.flight.after), Connection: t.greet.Connection, Rows: words[0] == "insert" || words[0] == "update" || words[0] == "delete"}
	if payload, whole := t.flight.lastSent(); len(payload) > 0 {
		d.effect = effectOf(payload, t.caps)
		if whole {
			d.sent = clone(t.flight.sent)
		}
	}
	return d
}

// clear finds out what has become of a command whose answer is lost.
func (s mover) clear() error {
	s.mu.Lock()
	d, limit := s.away.doubt, s.away.since.Add(s.port.proxy.limits.Load().hold)
	s.mu.Unlock()
	if d == nil || d.fate != fateUnknown {
		return nil
	}
	ctx, cancel := within(s.session, limit)
	defer cancel()
	done, err := s.port.proxy.opt.Outcomes.Find(ctx, d.lost)
	if err != nil {
		return fmt.Errorf("%w: %w", errUnclear, err)
	}
	d.fate, d.rows, d.id = d.statement.judge(done)
	switch {
	case d.fate == fateUnknown:
		return fmt.Errorf("a part of it was carried out: %w", errUnclear)
	case d.fate == fateNothing && d.statement.words()[0] == "xa": // what was prepared is there still
		return fmt.Errorf("a transaction of XA is not repeated: %w", errUnclear)
	}
	if d.fate == fateNothing && d.repeats() {
		s.mu.Lock()
		s.away.unsent = d.sent
		s.mu.Unlock()
	}
	return nil
}

// endsHere gives the client the last answer of a session that does not go on elsewhere, and ends it. It
// answers false for others.
func (s mover) endsHere() bool {
	s.mu.Lock()
	ends, alone, version := s.away.now && s.away.ends, s.away.alone, s.away.version
	s.mu.Unlock()
	if !ends {
		return false
	}
	if w := s.port.routeFor(false); alone && w.version == version && await(w.changed, s.done, aloneLimit) && s.port.currentVersion() == version {
		s.finish(ending{kind: endClosed}) // the master is well: it was for this session alone
		return true
	}
	err := s.clear()
	s.mu.Lock()
	if err == nil && s.why == nil {
		err = s.tell(s.talk.status &^ wire.StatusInTransaction)
	}
	told := failure{}
	if err != nil {
		told = s.failed(err)
	}
	s.mu.Unlock()
	s.finish(ending{kind: endCut, failure: told})
	return true
}

// sameEpoch looks whether the old server was lost if the way to the new one is the same: the same node
// may be the master again. Otherwise the server has ended this session alone.
func (s mover) sameEpoch(w way) {
	s.mu.Lock()
	same, epoch := s.away.alone && s.away.version == w.version, s.away.epoch
	s.mu.Unlock()
	if !same || epoch == 0 || s.port.proxy.opt.Outcomes == nil {
		return
	}
	ctx, cancel := within(s.session, time.Now().Add(epochLimit))
	defer cancel()
	if _, err := s.port.proxy.opt.Outcomes.Find(ctx, Lost{Epoch: epoch, After: math.MaxUint64}); err == nil {
		s.mu.Lock()
		s.away.alone = false
		s.mu.Unlock()
	}
}

// repeats reports whether a command of which nothing was done is sent to the next server.
func (d *doubt) repeats() bool {
	switch first := d.statement.words()[0]; {
	case d.sent == nil, d.statement.begun, first == "kill", first == "xa", first == "call":
		return false
	}
	return !d.statement.inTransaction || d.effect != expects
}

// onlyAsks reports whether a command neither changes data nor belongs to a transaction.
func (d *doubt) onlyAsks() bool {
	first := d.statement.words()[0]
	return !d.statement.inTransaction && !d.statement.several && (d.effect == passes || first == "select" || first == "show" || first == "set")
}

// tell gives the client the answer to a command that is not sent again. The caller holds mu.
func (s mover) tell(status uint16) error {
	d, t := s.away.doubt, &s.talk
	if s.away.login {
		return s.welcome(status)
	}
	if d == nil {
		return nil
	}
	if d.repeats() && d.fate == fateNothing && !s.away.ends {
		t.undone = t.undone || d.statement.inTransaction && d.effect == passes
		return nil
	}
	if s.away.ends && d.fate == fateNothing && d.onlyAsks() {
		return errStays // no transaction to repeat; replicas connect again only if the error says so
	}
	seq, place := t.errorSeq()
	if !place {
		return errUnclear
	}
	var reply []byte
	switch d.fate {
	case fateOK:
		p := wire.AppendLenenc(wire.AppendLenenc([]byte{wire.MarkOK}, d.rows), d.id)
		reply = wire.AppendPacket(nil, seq, append(p, byte(status), byte(status>>8), 0, 0))
	case fateDone:
		reply = appendERR(nil, seq, carriedOut)
	default:
		reply = appendERR(nil, seq, rolledBack)
	}
	t.memory.answered(d.fate == fateNothing)
	t.memory.inserted = t.memory.inserted || d.id != 0
	t.answered()
	return s.say(reply)
}

// say gives the client an answer in the place of the server.
func (s mover) say(reply []byte) error {
	_ = s.client.SetWriteDeadline(time.Now().Add(errorLimit))
	_, err := s.client.Write(reply)
	_ = s.client.SetWriteDeadline(time.Time{})
	return err
}

// carriedOut is what a client is told whose command was carried out, if nobody knows what the server
// has answered.
var carriedOut = failure{codeUnknown, stateGeneral, "phxsql: the statement was carried out, but the master was lost before it had answered: do not repeat it"}

// failed is what the client is told if its session does not go on. The caller holds mu.
func (s mover) failed(err error) failure {
	d := s.away.doubt
	switch {
	case d == nil, d.fate == fateNothing:
		return notDone(err.Error())
	case d.fate == fateUnknown:
		return lost(err.Error())
	}
	return carriedOut
}
