package protocol

import (
	"encoding/binary"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// Message is an out-of-band message from the master's proxy to the member that forwards a session.
// It is encoded as an empty packet between two responses. A server never sends an empty packet
// there, so the encoding is unambiguous:
//
//	00 00 00 | message u8 | for Position: log position u64, big-endian
//
// See docs/internals/proxy.md.
type Message byte

// The messages.
const (
	// Marker has two uses. Before the server greeting, it shows where the greeting begins. After
	// the greeting, it means that the session has been closed, and that any unanswered commands
	// were not executed.
	Marker Message = iota
	// Position follows each response and carries a log position. Everything that the session has
	// committed so far is at or before that position.
	Position
	// DrainStarted asks the forwarding member to migrate the session.
	DrainStarted
	// DrainCanceled withdraws an earlier DrainStarted.
	DrainCanceled
	// Encrypt is the only message in the other direction. It precedes the login of a client without
	// TLS, and is followed by a TLS handshake between the two members.
	Encrypt
)

const positionSize = wire.HeaderSize + 8

// Append appends a message without an argument.
func (m Message) Append(b []byte) []byte { return append(b, 0, 0, 0, byte(m)) }

// AppendPosition appends a Position message.
func AppendPosition(b []byte, instance uint64) []byte {
	return binary.BigEndian.AppendUint64(Position.Append(b), instance)
}

// Upstream is the state that the master's proxy has reported in messages.
type Upstream struct {
	Position uint64
	Current  bool // Position was reported after the last response
	Draining bool
	Closed   bool // the other member has closed the session; see Marker
}

// receive consumes the message at the beginning of b. It returns 0 if the message is incomplete.
func (u *Upstream) receive(b []byte) (size int, ok bool) {
	switch m := Message(b[3]); m {
	case Marker:
		u.Closed = true
	case Position:
		if len(b) < positionSize {
			return 0, true
		}
		u.Position, u.Current = binary.BigEndian.Uint64(b[wire.HeaderSize:]), true
		return positionSize, true
	case DrainStarted, DrainCanceled:
		u.Draining = m == DrainStarted
	default:
		return 0, false
	}
	return wire.HeaderSize, true
}
