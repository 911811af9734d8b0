package proxy

import (
	"encoding/binary"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// Behind each answer, the master's proxy tells a member that has forwarded a session how far the log
// is (see docs/format/proxy.md):
//
//	00 00 00 01 | instance u64, big-endian
//
// Everything that the session's server has committed for it before stands there or earlier, and what
// it commits for the next command stands behind it. A server never sends an empty packet between two
// answers.
const (
	markPlace     = 1 // in the place of the sequence number
	markPlaceSize = wire.HeaderSize + 8
)

// marks are what is known of the log behind the answers of a session's server. The zero value
// knows nothing, and needs nothing.
type marks struct {
	chosen func() uint64 // the newest instance that this node knows to be chosen; nil if outcomes are not looked for
	// now is what was chosen when the bytes at hand had come from the local server. The gate was open
	// later than that, so that it is of the epoch in which this node is the master.
	now   uint64
	local bool // the server is this node's
	tells bool // a member wants to be told

	at    uint64 // the newest instance of which the last answer tells
	known bool   // it does

	due  bool  // an answer has ended with the packet that is still under way
	ends []int // answers that end in the bytes at hand: how many bytes are behind each
	left int   // bytes of a member's mark that are to come
	part uint64
	cuts []cut // marks of a member in the bytes at hand
}

// cut is a piece of bytes at hand, by how many bytes are behind its beginning and its end.
type cut struct{ from, to int }

// answered notes the end of an answer. What it has committed is chosen.
func (m *marks) answered() {
	m.known, m.due = m.local && m.chosen != nil, m.tells
	if m.known {
		m.at = m.now
	}
}

// packetEnds is told how many bytes are left behind a packet that ends.
func (m *marks) packetEnds(left int) {
	if m.due {
		m.ends, m.due = append(m.ends, left), false
	}
}

// begins takes the header of a member's mark; left bytes are behind it.
func (m *marks) begins(left int) {
	m.left, m.part = markPlaceSize-wire.HeaderSize, 0
	m.cuts = append(m.cuts, cut{left + wire.HeaderSize, left})
}

// take takes what b has of a member's mark, and returns what is behind it.
func (m *marks) take(b []byte) []byte {
	d := min(m.left, len(b))
	for _, c := range b[:d] {
		m.part = m.part<<8 | uint64(c)
	}
	m.cuts = append(m.cuts, cut{len(b), len(b) - d})
	if m.left -= d; m.left == 0 {
		m.at, m.known = m.part, true
	}
	return b[d:]
}

// without returns b without the marks in it. It changes b.
func (m *marks) without(b []byte) []byte {
	if len(m.cuts) == 0 {
		return b
	}
	n, at, out := len(b), 0, b[:0]
	for _, c := range m.cuts {
		out = append(out, b[at:n-c.from]...)
		at = n - c.to
	}
	m.cuts = m.cuts[:0]
	return append(out, b[at:]...)
}

// with returns b with a mark behind each answer.
func (m *marks) with(b []byte) []byte {
	if len(m.ends) == 0 {
		return b
	}
	mark := [markPlaceSize]byte{3: markPlace}
	binary.BigEndian.PutUint64(mark[wire.HeaderSize:], m.now)
	if len(m.ends) == 1 && m.ends[0] == 0 {
		m.ends = m.ends[:0]
		return append(b, mark[:]...)
	}
	var out []byte
	at := 0
	for _, left := range m.ends {
		out = append(append(out, b[at:len(b)-left]...), mark[:]...)
		at = len(b) - left
	}
	m.ends = m.ends[:0]
	return append(out, b[at:]...)
}
