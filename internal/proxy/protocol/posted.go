package protocol

import (
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// posted is a statement of the proxy's own whose response the next command does not wait for.
type posted struct {
	pending  bool
	response Assembler
}

// Post registers a statement whose response is one OK or ERR packet. The conversation must be idle, and stays idle.
func (c *Conversation) Post() { c.posted.pending = true }

// Posted reports whether the response to a posted statement is outstanding. It precedes any other bytes of the server.
func (c *Conversation) Posted() bool { return c.posted.pending }

// SkipPosted consumes bytes of the response to a posted statement, and returns the rest. If that response is complete
// and is an ERR packet, SkipPosted returns it as a *wire.Error.
func (c *Conversation) SkipPosted(b []byte) (rest []byte, err error) {
	packet, rest := c.posted.response.Next(b)
	if packet == nil {
		return nil, nil
	}
	c.posted.pending = false
	payload := packet[wire.HeaderSize:]
	if refusal, ok := wire.ParseError(payload); ok {
		return rest, refusal
	}
	var r Result
	if !r.parse(payload) || payload[0] != wire.MarkOK {
		return nil, fmt.Errorf("read the response to the proxy's own statement: %w", ErrProtocol)
	}
	r.eachChange(c.parser.record)
	return rest, nil
}
