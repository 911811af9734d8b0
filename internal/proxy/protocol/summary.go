package protocol

import "github.com/phxsql/phxsql/internal/mysql/wire"

// Summary holds the totals of the response to one command.
type Summary struct {
	RowsSent, RowsAffected uint64
	Results                int    // the number of results that have ended without an error
	Code                   uint16 // the error that has ended the response, or 0
}

// Summary returns the totals of the current or last response.
func (c *Conversation) Summary() Summary { return c.parser.summary }

// Summarize returns the totals of a response that consists of whole packets, as far as it is well-formed.
func Summarize(command byte, caps uint32, packets []byte) Summary {
	c := NewConversation(caps, 0, false)
	c.Begin(wire.AppendPacket(nil, 0, []byte{command}), nil, nil)
	_, _, _ = c.FromServer(packets) // without an observer, this leaves the packets as they are
	return c.Summary()
}
