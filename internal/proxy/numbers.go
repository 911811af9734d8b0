package proxy

import (
	"encoding/binary"
	"fmt"
	"net"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// numbers tells a client's numbers of prepared statements from those of a server that it was not
// connected to first: each server counts the statements of a session by itself. The client goes on
// using the numbers that it knows, and none of them gets a second meaning.
//
// Nil is the first server, whose numbers are the client's.
type numbers struct {
	above uint32           // added to the server's numbers of new statements; no older number is higher
	kept  map[uint32]*kept // by the client's number: those that were open when the session came

	head  [wire.HeaderSize + 1]byte // of the packet that answer sees
	carry uint16
}

// kept is a statement that the proxy has prepared again.
type kept struct {
	*prepared
	number uint32 // the server's
	told   bool   // the server knows the types of its parameters
}

// maxNumber is the highest number with which a session moves: others must fit in above it.
const maxNumber = 1 << 31

// server returns the server's number. One that the client cannot know becomes one that the server
// does not know.
func (m *numbers) server(client uint32) uint32 {
	if k := m.kept[client]; k != nil {
		return k.number
	}
	return client - m.above
}

// client is the reverse of server.
func (m *numbers) client(server uint32) uint32 {
	if m == nil {
		return server
	}
	for client, k := range m.kept {
		if k.number == server {
			return client
		}
	}
	return server + m.above
}

// command changes the command at a place in b, which is about the client's statement id, into what
// the server understands. It returns b, or something else in its place, or how many bytes of the
// command must be there before it can tell.
//
// A client tells the types of parameters once, and the new server has not heard them.
func (m *numbers) command(b []byte, at int, id, caps uint32) (with []byte, need int, err error) {
	n, payload := wire.PayloadLen(b[at:]), b[at+wire.HeaderSize:]
	if k := m.kept[id]; k != nil && payload[0] == wire.ComStmtExecute && k.parameters > 0 && !k.told {
		payload = payload[:min(n, len(payload))]
		e, ok := parseExecution(payload, k.parameters, caps)
		switch {
		case !ok && len(payload) < n && len(payload) < maxExecutionHead:
			return b, wire.HeaderSize + min(n, maxExecutionHead), nil
		case !ok, !e.typed && (k.types == nil || n+len(k.types) >= wire.MaxPayload):
			return b, 0, fmt.Errorf("execute statement %d: the types of its parameters: %w", id, errLost)
		case !e.typed:
			flag := at + wire.HeaderSize + e.flag
			with = append(append(clone(b[:flag]), 1), k.types...)
			b = append(with, b[flag+1:]...)
			n += len(k.types)
			b[at], b[at+1], b[at+2] = byte(n), byte(n>>8), byte(n>>16)
		}
		k.told = true
	}
	binary.LittleEndian.PutUint32(b[at+wire.HeaderSize+1:], m.server(id))
	return b, 0, nil
}

// answer puts the client's number into the server's answer to COM_STMT_PREPARE. b is what comes
// behind the packet's first have bytes, which are on their way to the client.
func (m *numbers) answer(have int, b []byte) {
	for i := range b {
		at := have + i
		if at < len(m.head) {
			m.head[at], m.carry = b[i], 0
			continue
		}
		at -= len(m.head)
		if at >= 4 || wire.PayloadLen(m.head[:]) == 0 || m.head[wire.HeaderSize] != wire.MarkOK {
			return
		}
		sum := uint16(b[i]) + uint16(byte(m.above>>(8*at))) + m.carry
		b[i], m.carry = byte(sum), sum>>8
	}
}

// statementOf returns the number of the prepared statement that a command is about.
func statementOf(payload []byte) (id uint32, ok bool) {
	if len(payload) < 5 {
		return 0, false
	}
	switch payload[0] {
	case wire.ComStmtExecute, wire.ComStmtLongData, wire.ComStmtClose, wire.ComStmtReset, wire.ComStmtFetch:
		return binary.LittleEndian.Uint32(payload[1:]), true
	}
	return 0, false
}

// execution is what a COM_STMT_EXECUTE tells of its parameters.
type execution struct {
	flag  int    // where it says whether their types follow
	typed bool   // they do
	types []byte // all of them; nil if not all are there
}

const (
	// executionHead stands before the parameters: the command, the statement u32, flags u8, a number
	// that is always 1 u32.
	executionHead = 10
	// flagCounted says that the number of parameters, attributes included, follows.
	flagCounted = 8
	// maxExecutionHead is enough of a command to see whether types follow.
	maxExecutionHead = 16 << 10
)

// parseExecution reads the beginning of a COM_STMT_EXECUTE for a statement with parameters. It
// answers false if too little is there, or there are attributes beside them.
func parseExecution(payload []byte, parameters int, caps uint32) (e execution, ok bool) {
	if len(payload) < executionHead {
		return e, false
	}
	named := caps&wire.CapQueryAttributes != 0
	c := wire.Cursor{Rest: payload[executionHead:]}
	if named && payload[5]&flagCounted != 0 && c.Lenenc() != uint64(parameters) {
		return e, false
	}
	c.Bytes((parameters + 7) / 8) // which of them are NULL
	e.flag = len(payload) - len(c.Rest)
	e.typed = c.U8() != 0
	if c.Bad {
		return e, false
	}
	if !e.typed {
		return e, true
	}
	types := c.Rest
	for range parameters {
		if c.U16(); named {
			c.LenencBytes()
		}
	}
	if !c.Bad {
		e.types = types[:len(types)-len(c.Rest)]
	}
	return e, true
}

// renumbered are commands that were meant for one server, whose proxy gave them back, and go to
// another one.
type renumbered struct {
	old      net.Conn // the connection to the first
	from, to *numbers
	caps     uint32
	skip     int    // bytes of a packet still to come
	goesOn   bool   // the next packet continues the last one's payload
	held     []byte // the beginning of a packet that does not show its command yet
}

// take returns what the new server is to get of the next bytes.
func (r *renumbered) take(b []byte) ([]byte, error) {
	b = append(r.held, b...)
	r.held = nil
	for at := 0; at < len(b); {
		if r.skip > 0 {
			d := min(r.skip, len(b)-at)
			r.skip -= d
			at += d
			continue
		}
		rest := b[at:]
		head := 0
		if len(rest) >= wire.HeaderSize && !r.goesOn {
			head = min(wire.PayloadLen(rest), rewriteHead)
		}
		if len(rest) < wire.HeaderSize+head {
			r.held = clone(rest)
			return b[:at], nil
		}
		if id, ok := statementOf(rest[wire.HeaderSize:][:head]); ok && r.to != nil {
			with, need, err := r.to.command(b, at, r.from.client(id), r.caps)
			if need > 0 { // the client's other bytes do not come here
				err = errLost
			}
			if err != nil {
				return nil, err
			}
			b = with
		}
		n := wire.PayloadLen(b[at:])
		r.skip, r.goesOn = n, n == wire.MaxPayload
		at += wire.HeaderSize
	}
	return b, nil
}
