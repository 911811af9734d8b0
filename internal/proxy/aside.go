package proxy

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// Aside answers some commands of clients in place of the server.
type Aside interface {
	// Takes reports whether it answers a command: its first byte, and the beginning of what is
	// behind it, of which AsideHead bytes are enough. It is asked for each command, and must be
	// quick.
	Takes(command byte, argument []byte) bool
	// Answer answers a command. Earlier ones are answered fully, and later ones wait. An error
	// ends the session.
	Answer(ctx context.Context, x *Exchange) error
}

// Asides are several: the first that takes a command answers it.
type Asides []Aside

// Takes implements Aside.
func (a Asides) Takes(command byte, argument []byte) bool { return a.of(command, argument) != nil }

func (a Asides) of(command byte, argument []byte) Aside {
	for _, one := range a {
		if one.Takes(command, argument) {
			return one
		}
	}
	return nil
}

// Answer implements Aside.
func (a Asides) Answer(ctx context.Context, x *Exchange) error {
	return a.of(x.Command, x.Argument[:x.seen]).Answer(ctx, x)
}

// AsideHead is how much of a command tells whether an Aside answers it.
const AsideHead = 256 // some tools begin with a long comment

// Exchange is a command that waits for its answer, with the session that it came in. Its methods
// belong to the goroutine that answers.
type Exchange struct {
	Command  byte
	Argument []byte // what is behind it; of a query its text
	seen     int    // so much of it was shown to Takes
	s        *session
	answer   chan []byte // what the server sends meanwhile
	rest     []byte      // of it
	over     chan struct{}
}

// aside is the session's part that is about an Aside. The session's mu guards it.
type aside struct {
	by     Aside
	next   *Exchange     // for by, and not answered yet
	later  []byte        // what the client has sent behind it
	idle   chan struct{} // closed when the server has answered everything before
	begun  bool          // what the server sends is for next
	stream bool          // the answer has no end of its own
}

// takeAside looks at the client's command that begins at a place in b, as rewrite does. It
// reports whether the command is not for the server, and keeps it then with what follows.
func (t *talk) takeAside(b []byte, at int) (need int, taken bool) {
	if t.aside.by == nil || t.fromUser.goesOn || t.waiting > 0 && t.answer.stage == stageFile || len(b)-at < wire.HeaderSize {
		return 0, false
	}
	n, payload := wire.PayloadLen(b[at:]), b[at+wire.HeaderSize:]
	if head := min(n, AsideHead); len(payload) < head {
		return wire.HeaderSize + head, false
	} else if n == 0 || n == wire.MaxPayload || !t.aside.by.Takes(payload[0], payload[t.argument(payload[:head]):head]) {
		return 0, false
	}
	if len(payload) < n {
		return wire.HeaderSize + n, false
	}
	from := t.argument(payload)
	t.aside.next = &Exchange{Command: payload[0], Argument: clone(payload[from:n]), seen: min(n, AsideHead) - from}
	t.aside.later = clone(payload[n:])
	t.aside.idle = make(chan struct{})
	t.lastSeq, t.turn = b[at+3], user
	t.noteIdle()
	return 0, true
}

// argument returns where that of a command begins.
func (t *talk) argument(payload []byte) int {
	if payload[0] == wire.ComQuery {
		return max(queryText(payload, t.caps), 1)
	}
	return 1
}

// noteIdle tells a command that waits for the answers to those before it.
func (t *talk) noteIdle() {
	if t.aside.idle != nil && t.waiting == 0 {
		close(t.aside.idle)
		t.aside.idle = nil
	}
}

// answerAside has the command answered that the client has just sent. It is called by the
// goroutine that carries the client's bytes, and answers false when the session is over.
func (s *session) answerAside() bool {
	s.mu.Lock()
	idle := s.talk.aside.idle
	s.mu.Unlock()
	if idle != nil {
		select {
		case <-idle:
		case <-s.done:
			return false
		}
	}
	s.mu.Lock()
	a := &s.talk.aside
	x := a.next
	x.s, x.answer, x.over, a.begun = s, make(chan []byte), make(chan struct{}), true
	s.talk.queue[0], s.talk.waiting = wire.ComQuery, 1 // for a drain
	s.mu.Unlock()

	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		select {
		case <-s.done:
			cancel()
		case <-ctx.Done():
		}
	}()
	err := a.by.Answer(ctx, x)
	close(x.over)

	s.mu.Lock()
	later, stream := a.later, a.stream
	a.next, a.later, a.begun = nil, nil, false
	s.talk.waiting = 0
	s.mu.Unlock()
	if err != nil || stream {
		s.port.proxy.log.Debug("answer in place of the server ended the session", "port", s.port.name, "client", s.addr(), "err", err)
		s.finish(ending{kind: endClosed})
		return false
	}
	return len(later) == 0 || s.accept(later)
}

// receive takes bytes that the server has sent while the command is answered.
func (x *Exchange) receive(b []byte) {
	select {
	case x.answer <- clone(b):
	case <-x.over:
	case <-x.s.done:
	}
}

// Capabilities are those that client and server have agreed on.
func (x *Exchange) Capabilities() uint32 { return x.s.talk.caps }

// Status is the server's status after its last answer.
func (x *Exchange) Status() uint16 {
	x.s.mu.Lock()
	defer x.s.mu.Unlock()
	return x.s.talk.status
}

// Port is the one that the client has come to, or the member that has passed it on.
func (x *Exchange) Port() uint16 {
	a, _ := netip.ParseAddrPort(x.s.client.LocalAddr().String())
	return a.Port()
}

// Write sends packets to the client.
func (x *Exchange) Write(b []byte) (int, error) {
	x.s.writing.Lock()
	defer x.s.writing.Unlock()
	n, err := x.s.client.Write(b)
	x.s.port.stats.toClient.Add(uint64(n))
	return n, err
}

// Stream says that the answer has no end of its own: the session ends with it, and when the client
// closes it or a drain comes.
func (x *Exchange) Stream() {
	x.s.mu.Lock()
	x.s.talk.aside.stream = true
	x.s.mu.Unlock()
	go func() {
		one := make([]byte, 1)
		_, _ = x.s.client.Read(one) // nothing but the end is to come
		x.s.finish(ending{kind: endClosed})
	}()
}

// errAnswer is wrapped by errors about an answer of the server that has another form.
var errAnswer = errors.New("unexpected answer of the server")

// Query has the server carry out a statement in the session, and returns its rows. What the server
// refuses is a *wire.Error. NULL reads as nil.
func (x *Exchange) Query(sql string) (columns []string, rows [][][]byte, err error) {
	payload := []byte{wire.ComQuery}
	if x.Capabilities()&wire.CapQueryAttributes != 0 {
		payload = append(payload, 0, 1)
	}
	if _, err := x.s.server.Write(wire.AppendPacket(nil, 0, append(payload, sql...))); err != nil {
		return nil, nil, fmt.Errorf("ask the server: %w", err)
	}
	var a answer
	for definitions := -1; ; {
		p, err := x.packet()
		if err != nil {
			return nil, nil, err
		}
		if e, ok := wire.ParseError(p); ok {
			return nil, nil, e
		}
		stage := a.stage
		switch a.packet(wire.ComQuery, p[:min(len(p), headSize)], len(p), x.Capabilities()) {
		case answerEnds:
			x.s.mu.Lock()
			x.s.talk.status = a.status
			x.s.mu.Unlock()
			return columns, rows, nil
		case answerUnclear:
			return nil, nil, errAnswer
		}
		c := wire.Cursor{Rest: p}
		switch {
		case stage == stageFirst:
			if x.Capabilities()&wire.CapOptionalMetadata != 0 {
				c.U8()
			}
			definitions = int(c.Lenenc())
		case definitions > 0:
			for range 4 { // catalog, schema, table, original table
				c.LenencBytes()
			}
			columns = append(columns, string(c.LenencBytes()))
			definitions--
		case wire.IsEOF(p): // behind the definitions
		default:
			row := make([][]byte, 0, len(columns))
			for range columns {
				f, _ := c.Field()
				row = append(row, bytes.Clone(f))
			}
			rows = append(rows, row)
		}
		if c.Bad {
			return nil, nil, errAnswer
		}
	}
}

// packet returns the payload of the server's next packet.
func (x *Exchange) packet() ([]byte, error) {
	for {
		if len(x.rest) >= wire.HeaderSize {
			if end := wire.HeaderSize + wire.PayloadLen(x.rest); len(x.rest) >= end {
				p := x.rest[wire.HeaderSize:end]
				x.rest = x.rest[end:]
				if len(p) == 0 || len(p) == wire.MaxPayload {
					return nil, errAnswer
				}
				return p, nil
			}
		}
		select {
		case b := <-x.answer:
			x.rest = append(x.rest, b...)
		case <-x.s.done:
			return nil, errInterrupted
		}
	}
}
