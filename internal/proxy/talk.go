package proxy

import (
	"errors"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// phase is what a conversation is about.
type phase uint8

const (
	phaseGreeting phase = iota // the server's first packet has not come yet
	phaseLogin                 // the client's answer to it has not come yet
	phaseAuth                  // the authentication exchange, until OK or ERR
	phaseCommand               // commands and answers
	phaseOpaque                // not followed: TLS that is not for this proxy, a stream, or a form that is not known
)

// talk follows one session's conversation in both directions, to know whose turn
// it is, and carries out the proxy's part in the authentication. It is told the
// bytes before they are sent on, and does no I/O. The caller locks it.
//
// Bytes of rows and of commands are never looked at but for the beginning of
// each packet. When something comes that it does not know, it turns opaque and
// passes everything on: it never stops a session in phaseCommand.
type talk struct {
	phase    phase
	greet    wire.Greeting
	caps     uint32 // what client and server have agreed on
	endsTLS  bool   // a client's request for TLS is for the proxy, not for the server
	wantsTLS bool   // it has come: see session.endTLS
	secure   bool   // TLS has begun
	bare     bool   // and the server does not know of it
	overTCP  bool   // the local server would not take a bare password
	// requireTLS refuses logins without TLS.
	requireTLS bool
	// passesCompression leaves it to the server: a member of an earlier release cannot be told the marks
	// of farewell.go and marks.go in what it passes on as it is.
	passesCompression bool
	compression       uint32 // what client and proxy have agreed on: see unpack
	compressed        *wire.Compressed
	toServer          []byte // what the proxy itself has to say to the server
	login             login
	fromUser          half
	fromSrv           half

	lastSeq byte // of the packet that came last, as the client counts
	srvSeq  byte // of the server's packet that came last
	turn    side // who sent the packet that came last
	sent    bool // the client has been sent something

	// Commands that the server has not answered fully.
	queue   [maxQueue]byte
	more    []byte // those that do not fit in
	waiting int    // how many they are
	answer  answer
	status  uint16
	last    byte // the newest command, answered or not

	farewell farewell // see farewell.go
	rewriter rewriter // see dump.go
	aside    aside
	visit    visit
	memory   memory
	numbers  *numbers
	again    *renumbered // of the last move, if commands came back

	marks  marks
	flight flight
	// undone says that the client's transaction is gone, and that it has not been told.
	undone  bool
	refusal []byte   // for the client
	wish    wish     // see fresh.go
	stale   *failure // why the next statement must not read
}

// maxQueue is more than most clients send ahead of the answers.
const maxQueue = 32

type side uint8

const (
	nobody side = iota
	user
	server
)

// half is the position in one direction's stream of packets.
type half struct {
	skip   int  // payload bytes still to come
	goesOn bool // the next packet continues the last one's payload
	have   int  // bytes in part
	part   [wire.HeaderSize + headSize]byte
}

// middle reports whether the stream stands inside a packet.
func (h *half) middle() bool { return h.skip > 0 || h.goesOn || h.have > 0 }

// errLost is wrapped by errors about what a session has lost when it moved.
var errLost = errors.New("the server that knew it is gone")

// errProtocol is wrapped by errors about a login that cannot be followed.
var errProtocol = errors.New("protocol violation")

// followServer takes bytes that the server has sent and that will be sent to
// the client next. In a login it rewrites sequence numbers in place.
func (t *talk) followServer(b []byte) {
	if len(b) == 0 {
		return
	}
	t.sent = true
	for len(b) > 0 && t.phase != phaseOpaque {
		if t.phase == phaseCommand {
			b = t.serverPackets(b)
		} else {
			if b = t.serverLogin(b); t.phase == phaseCommand {
				t.marks.answered()
				t.marks.packetEnds(len(b))
			}
		}
	}
}

// serverPackets takes server bytes in phaseCommand and returns those that are
// left when the phase changes.
func (t *talk) serverPackets(b []byte) []byte {
	h := &t.fromSrv
	for len(b) > 0 && t.phase == phaseCommand {
		if h.skip > 0 {
			d := min(h.skip, len(b))
			h.skip -= d
			b = b[d:]
			if h.skip == 0 {
				t.marks.packetEnds(len(b))
			}
			continue
		}
		if t.marks.left > 0 {
			b = t.marks.take(b)
			continue
		}
		if b = t.rows(b); len(b) == 0 || h.skip > 0 {
			continue
		}
		if t.numbers != nil && t.waiting > 0 && t.queue[0] == wire.ComStmtPrepare && t.answer.stage == stageFirst && !h.goesOn {
			t.numbers.answer(h.have, b)
		}
		used, head, n, ok := h.next(b)
		b = b[used:]
		if !ok {
			return nil
		}
		if n == 0 && head[3] == markPlace && t.farewell.possible && t.atStart() {
			t.marks.begins(len(b))
			continue
		}
		if n == 0 && t.saysFarewell(b) {
			return nil
		}
		t.serverPacket(head, n)
		if h.skip == 0 {
			t.marks.packetEnds(len(b))
		}
	}
	return b
}

// rows skips packets that are rows for certain. It is what keeps large results
// cheap: five bytes of each row are read.
func (t *talk) rows(b []byte) []byte {
	h := &t.fromSrv
	if t.answer.stage != stageRows || h.have > 0 || h.goesOn || t.waiting == 0 || t.memory.Asked != "" {
		return b
	}
	for len(b) > wire.HeaderSize {
		n := wire.PayloadLen(b)
		mark := b[wire.HeaderSize]
		if n == 0 || n == wire.MaxPayload || mark == wire.MarkEOF || mark == wire.MarkERR {
			break
		}
		t.srvSeq = b[3]
		t.lastSeq, t.turn = b[3], server
		t.answer.begun = true
		end := wire.HeaderSize + n
		if end > len(b) {
			h.skip = end - len(b)
			return nil
		}
		b = b[end:]
	}
	return b
}

// next cuts the beginning of a packet from b: its header and as much of its
// payload as an answer looks at. When b does not hold it all, it keeps the bytes
// and answers false. What it returns points into b or h.
func (h *half) next(b []byte) (used int, packet []byte, n int, ok bool) {
	if h.have == 0 && len(b) >= wire.HeaderSize {
		n = wire.PayloadLen(b)
		if end := wire.HeaderSize + min(n, headSize); len(b) >= end {
			h.skip = wire.HeaderSize + n - end
			return end, b[:end], n, true
		}
	}
	for _, c := range b {
		h.part[h.have] = c
		h.have++
		used++
		if h.have < wire.HeaderSize {
			continue
		}
		n = wire.PayloadLen(h.part[:])
		if end := wire.HeaderSize + min(n, headSize); h.have == end {
			h.have = 0
			h.skip = wire.HeaderSize + n - end
			return used, h.part[:end], n, true
		}
	}
	return used, nil, 0, false
}

// serverPacket takes the beginning of a packet in phaseCommand.
func (t *talk) serverPacket(packet []byte, n int) {
	h := &t.fromSrv
	t.lastSeq, t.turn, t.srvSeq = packet[3], server, packet[3]
	continued := h.goesOn
	h.goesOn = n == wire.MaxPayload
	if continued {
		return
	}
	if t.waiting == 0 { // unsolicited: the server ends this session, and its client knows why
		t.memory.Vague = true
		return
	}
	if first := t.answer.stage == stageFirst; t.memory.on && n > 0 && (first || t.memory.Asked != "") {
		t.memory.answer(t.queue[0], packet[wire.HeaderSize:], n, first)
	}
	switch t.answer.packet(t.queue[0], packet[wire.HeaderSize:], n, t.caps) {
	case answerEnds:
		t.memory.answered(packet[wire.HeaderSize] == wire.MarkERR)
		t.status = t.answer.status
		t.answer = answer{status: t.status}
		t.marks.answered()
		t.answered()
	case answerUnclear:
		t.phase = phaseOpaque
	}
}

// followClient takes bytes that the client has sent. It returns what is to be
// sent to the server now (usually b itself) and, in a login, what is to be sent
// to the client instead. An error means that the session must end; reply then
// holds the reason for the client.
func (t *talk) followClient(b []byte) (forward, reply []byte, err error) {
	if t.phase >= phaseCommand && len(t.login.in) > 0 { // sent ahead of the end of the login
		b = append(t.login.in, b...)
		t.login.in = nil
	}
	if t.phase == phaseCommand {
		ahead := t.waiting > 0
		forward, b = t.commands(b)
		if t.memory.lost && ahead { // the client would take an error for the answer to a command that may be done
			return nil, nil, fmt.Errorf("go on after a move: %w", errLost)
		}
		if reply, t.refusal = t.refusal, nil; len(reply) > 0 && len(b) == 0 {
			return forward, reply, nil
		}
		if t.memory.lost {
			return nil, appendERR(nil, 1, failure{codeShutdown, stateLost, "phxsql: the session has gone on at another node since its last statement" +
				", and what this one asks for stayed behind; nothing was done: connect again"}), fmt.Errorf("go on after a move: %w", errLost)
		}
		if len(b) == 0 {
			return forward, nil, nil
		}
	}
	if t.phase == phaseOpaque {
		if t.numbers != nil && !isStream(t.last) { // what it says of statements would mean others
			return nil, nil, fmt.Errorf("go on after a move: %w", errLost)
		}
		if forward == nil {
			return b, nil, nil
		}
		return append(forward[:len(forward):len(forward)], b...), nil, nil
	}
	more, reply, err := t.clientLogin(b)
	if forward == nil {
		return more, reply, err
	}
	return append(forward[:len(forward):len(forward)], more...), reply, err
}

// commands takes client bytes in phaseCommand. It returns what is to be
// forwarded, and what belongs to another phase. A beginning of a packet that
// does not show its command yet is kept back.
func (t *talk) commands(b []byte) (forward, rest []byte) {
	h := &t.fromUser
	if h.have > 0 {
		b = append(h.part[:h.have:h.have], b...)
		h.have = 0
	}
	b = t.rewriter.unhold(b)
	for at := 0; at < len(b); {
		if h.skip > 0 {
			d := min(h.skip, len(b)-at)
			h.skip -= d
			at += d
			continue
		}
		need, taken := 0, false
		if b, need = t.refuse(b, at); need == 0 {
			if at == len(b) {
				break
			}
			need, taken = t.takeAside(b, at)
		}
		if taken {
			return b[:at], nil
		}
		if need == 0 {
			b, need = t.rewrite(b, at)
		}
		if need > 0 {
			t.rewriter.hold(b[at:], need)
			return b[:at], nil
		}
		n, done := t.command(b[at:])
		if t.phase != phaseCommand {
			return b[:at], b[at:]
		}
		if !done {
			h.have = copy(h.part[:], b[at:])
			return b[:at], nil
		}
		at += wire.HeaderSize
		h.skip = n
	}
	return b, nil
}

// command takes the beginning of a client packet and returns its payload's
// length. It answers false when too few bytes are at hand.
func (t *talk) command(b []byte) (n int, ok bool) {
	h := &t.fromUser
	if len(b) < wire.HeaderSize {
		return 0, false
	}
	n = wire.PayloadLen(b)
	file := t.waiting > 0 && t.answer.stage == stageFile
	switch {
	case file && n == 0 && !h.goesOn:
		t.answer.stage = stageFirst
	case file, h.goesOn, n == 0:
	case len(b) == wire.HeaderSize:
		return 0, false
	default:
		if t.begin(b[wire.HeaderSize]); t.phase != phaseCommand {
			return 0, false
		}
	}
	h.goesOn = n == wire.MaxPayload
	t.lastSeq, t.turn = b[3], user
	return n, true
}

// begin takes a new command.
func (t *talk) begin(cmd byte) {
	t.last = cmd
	switch {
	case cmd == wire.ComChangeUser:
		t.phase, t.wish = phaseLogin, wish{}
		t.login = login{change: true, nonce: t.login.nonce, key: t.login.key, known: t.login.known}
		return
	case !hasAnswer(cmd):
		return
	case isStream(cmd):
		t.phase = phaseOpaque
		return
	}
	if t.waiting < maxQueue {
		t.queue[t.waiting] = cmd
	} else {
		t.more = append(t.more, cmd)
	}
	t.waiting++
}

// answered takes the oldest command off the queue.
func (t *talk) answered() {
	t.waiting--
	copy(t.queue[:], t.queue[1:])
	if len(t.more) > 0 {
		t.queue[maxQueue-1], t.more = t.more[0], t.more[1:]
	}
	if t.waiting == 0 && len(t.memory.ended) > 0 {
		t.memory.idle()
	}
	t.noteIdle()
}

// idle reports whether the client has had a full answer to everything it has
// asked and neither side is in the middle of a packet.
func (t *talk) idle() bool {
	return t.phase == phaseCommand && t.waiting == 0 && len(t.rewriter.held) == 0 && !t.fromUser.middle() && !t.fromSrv.middle()
}

// inTransaction reports whether the session holds something that closing it
// would destroy: an open transaction, or a cursor that the client is reading.
func (t *talk) inTransaction() bool {
	return t.status&(wire.StatusInTransaction|wire.StatusCursor) != 0
}

// restless reports whether the client is in the middle of something although
// its commands are answered: it has logged in, prepared a statement, or sent a part of its
// parameters, and will go on with that.
func (t *talk) restless() bool {
	return t.last == 0 || t.last == wire.ComStmtPrepare || t.last == wire.ComStmtLongData
}

// errorSeq returns the sequence number with which an ERR packet may be sent to
// the client now, as the answer that it waits for. It answers false when an
// ERR packet would be misread.
func (t *talk) errorSeq() (byte, bool) {
	if t.fromUser.middle() || t.fromSrv.middle() {
		return 0, false
	}
	switch t.phase {
	case phaseGreeting:
		return 0, !t.sent
	case phaseAuth:
		return t.lastSeq + 1, t.turn == user && len(t.login.in) == 0 && len(t.login.seen) == 0
	case phaseCommand:
		switch {
		case t.waiting == 0 || t.answer.stage != stageFirst:
			return 0, false
		case t.waiting == 1 && t.turn == user:
			return t.lastSeq + 1, true
		case t.answer.begun:
			return t.srvSeq + 1, true
		}
		return 1, true // the answer to a command that was sent ahead
	}
	return 0, false
}
