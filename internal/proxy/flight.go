package proxy

import (
	"bytes"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// flight is the newest command of the client, for the case that its answer never comes.
type flight struct {
	sent  []byte // its beginning, as the server has got it, with commands before it that have no answer
	size  int    // of all
	alone bool   // everything before it was answered when the client sent it
	after uint64 // what was chosen then
}

// maxFlight limits what is kept of a command. A longer one is not sent again.
const maxFlight = 1 << 10

// departs notes what is about to be sent to the server. Waited are the commands that were not
// answered before.
func (t *talk) departs(b []byte, waited int) {
	f := &t.flight
	switch {
	case t.marks.chosen == nil || !t.memory.on:
		return
	case t.waiting > waited:
		*f = flight{sent: append(f.sent[:0], b[:min(len(b), maxFlight)]...), size: len(b), alone: waited == 0 && t.waiting == 1, after: t.marks.chosen()}
	case t.waiting > 0:
		f.size += len(b)
	}
}

// decidable reports whether the log can tell what has become of all that is not answered: it is one
// command, and it is known what its connection had committed before.
func (t *talk) decidable() bool {
	return t.phase == phaseCommand && t.waiting == 1 && t.flight.alone && t.marks.known && t.marks.chosen != nil && t.answer.stage == stageFirst &&
		len(t.rewriter.held) == 0 && !t.fromUser.middle() && !t.fromSrv.middle()
}

// lastSent returns the command in flight, which is the last one that was sent, and whether all of
// it was kept.
func (f *flight) lastSent() (payload []byte, whole bool) {
	for b := f.sent; len(b) >= wire.HeaderSize; {
		end := wire.HeaderSize + wire.PayloadLen(b)
		if end >= len(b) {
			return b[wire.HeaderSize:], end == len(b) && f.size == len(f.sent)
		}
		b = b[end:]
	}
	return nil, false
}

// inFlight is the statement that the command in flight carries out. Other commands have no text.
func (t *talk) inFlight() statement {
	s := statement{begun: t.answer.begun, inTransaction: t.inTransaction(), foundRows: t.caps&wire.CapFoundRows != 0}
	payload, whole := t.flight.lastSent()
	if len(payload) == 0 {
		return s
	}
	switch payload[0] {
	case wire.ComQuery:
		if at := queryText(payload, t.caps); at > 0 {
			s.text, s.whole = string(payload[at:]), whole
		}
	case wire.ComStmtExecute:
		if id, ok := statementOf(payload); ok {
			if p := t.memory.prepared[t.numbers.client(id)]; p != nil {
				s.text, s.whole = p.text, true
			}
		}
	}
	s.several = t.caps&wire.CapMultiStatements != 0 && (!s.whole || bytes.IndexByte(bytes.TrimRight([]byte(s.text), "; \t\r\n"), ';') >= 0)
	return s
}

// A client whose open transaction has ended with its server is told at its next statement, as after
// a deadlock. Until then, commands that have nothing to do with the transaction are carried out.

// effect is what a command means for a transaction that is gone.
type effect uint8

const (
	passes  effect = iota // it does not matter
	gives                 // the client gives the transaction up
	expects               // the client expects it to be there
)

func effectOf(payload []byte, caps uint32) effect {
	switch payload[0] {
	case wire.ComQuery:
		s := statement{text: string(payload[min(len(payload), max(queryText(payload, caps), 1)):])}
		if w := s.words(); w[0] == "rollback" && w[1] != "to" {
			return gives
		}
		return expects
	case wire.ComStmtExecute, wire.ComStmtFetch:
		return expects
	case wire.ComReset, wire.ComChangeUser, wire.ComQuit:
		return gives
	}
	return passes
}

// refuse looks at the client's command that begins at a place in b, if its transaction is gone, or it
// would read what is too old. It returns b without the command if it is refused, or how many bytes must
// be there before it can tell.
func (t *talk) refuse(b []byte, at int) (rest []byte, need int) {
	if !t.undone && t.stale == nil || t.fromUser.goesOn || len(b)-at < wire.HeaderSize {
		return b, 0
	}
	n, payload := wire.PayloadLen(b[at:]), b[at+wire.HeaderSize:]
	if head := min(n, rewriteHead); len(payload) < head {
		return b, wire.HeaderSize + head
	}
	if n == 0 {
		return b, 0
	}
	f, of := rolledBack, effectOf(payload[:min(n, len(payload))], t.caps)
	if t.stale != nil && of == expects {
		if f = *t.stale; payload[0] == wire.ComQuery && keeps(payload[:min(n, len(payload))], n, t.caps) {
			return b, 0
		}
	}
	switch of {
	case gives:
		t.undone = false
	case expects:
		if t.waiting > 0 || n > maxRewrite { // it cannot be answered now, or is not kept
			t.memory.lost = true
			return b, 0
		}
		if len(payload) < n {
			return b, wire.HeaderSize + n
		}
		t.undone, t.stale = false, nil
		t.refusal = appendERR(t.refusal, b[at+3]+1, f)
		return append(b[:at:at], payload[n:]...), 0
	}
	return b, 0
}
