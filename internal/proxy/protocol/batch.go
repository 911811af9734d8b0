package protocol

import (
	"bytes"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// CutResults divides the response to a query after the given number of results. It renumbers the first part in place,
// as if it were a whole response. That part is nil if it is incomplete. No packet may have the maximum size.
func CutResults(response []byte, results int, caps uint32) (first, rest []byte) {
	p := parser{command: wire.ComQuery, caps: caps, stage: stageFirst}
	rest = response
	for seq := byte(1); p.summary.Results < results; seq++ {
		size := packetSize(rest)
		if size > len(rest) || size == wire.HeaderSize || p.packet(rest[wire.HeaderSize:size]) == nil {
			return nil, nil
		}
		rest[3] = seq
		rest = rest[size:]
	}
	return response[:len(response)-len(rest)], rest
}

// Continuation numbers the packets of a query's response so that they continue one that another server has begun.
type Continuation struct {
	conversation Conversation
	seq          byte
	skip         int // the bytes of the current packet that are still to come
}

// NewContinuation returns a Continuation whose first packet gets the given sequence number.
func NewContinuation(seq byte, caps uint32) *Continuation {
	c := &Continuation{conversation: NewConversation(caps, 0, false), seq: seq}
	c.conversation.Begin(wire.AppendPacket(nil, 0, []byte{wire.ComQuery}), nil, nil)
	return c
}

// Renumber consumes the next bytes, and returns those for the client. It also reports whether the response has ended.
func (c *Continuation) Renumber(b []byte) (out []byte, done bool, err error) {
	out, done, err = c.conversation.FromServer(bytes.Clone(b))
	at := c.skip
	for ; at < len(out); at += packetSize(out[at:]) {
		out[at+3] = c.seq
		c.seq++
	}
	c.skip = at - len(out)
	return out, done, err
}
