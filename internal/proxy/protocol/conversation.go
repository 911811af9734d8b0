package protocol

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// ErrProtocol is wrapped by errors about a packet that is malformed or unexpected.
var ErrProtocol = errors.New("protocol violation")

// Conversation tracks the command phase of one server connection.
type Conversation struct {
	// Upstream holds the state that the master's proxy reports in out-of-band messages.
	Upstream Upstream

	viaMember   bool
	parser      parser
	posted      posted
	begun       bool // at least one packet of the response has arrived
	seq         byte // sequence number of the last packet in either direction
	uploading   bool // the client's last packet had the maximum size, so a continuation follows
	unsolicited bool
	own         bool // see MarkOwn
	suspended   bool // set while out-of-band messages may precede the response to a COM_CHANGE_USER; see Suspend

	held      []byte // the beginning of a packet that must be buffered until it is complete
	skip      int    // remaining length of the packet that is being forwarded without buffering
	continued bool   // the server's last packet had the maximum size, so a continuation follows
}

// NewConversation returns a Conversation for a login that ended with the given status. If viaMember
// is set, the peer is another member's proxy, which sends out-of-band messages.
func NewConversation(caps uint32, status uint16, viaMember bool) Conversation {
	return Conversation{viaMember: viaMember, parser: parser{caps: caps, result: Result{Status: status}}}
}

// Begin registers the first packet of a command. The conversation must be idle. The observer can be
// nil. If a non-nil Response is given, the server's response is stored there, and is not passed on
// to the client.
func (c *Conversation) Begin(packet []byte, o Observer, capture *Response) {
	p := &c.parser
	p.command = 0
	p.summary = Summary{}
	p.observer = o
	p.capture = capture
	p.interruption = nil
	p.failsAnyway = false
	p.outParameters = false
	p.wantsCursor = RequestsCursor(packet[wire.HeaderSize:])
	if len(packet) > wire.HeaderSize {
		p.command = packet[wire.HeaderSize]
	}
	switch {
	case p.command == wire.ComFieldList, p.command == wire.ComStmtFetch, IsStream(p.command):
		p.stage = stageRows
	case HasResponse(p.command):
		p.stage = stageFirst
	}
	c.begun = false
	c.own = false
	c.seq = packet[3]
	c.uploading = wire.PayloadLen(packet) == wire.MaxPayload
}

// Continue registers a client packet that belongs to the current command: a further part of a long
// command, or file data for LOAD DATA LOCAL. It returns false if the packet begins a new command
// instead.
func (c *Conversation) Continue(packet []byte) bool {
	if !c.uploading && c.parser.stage != stageFile {
		return c.Streaming()
	}
	n := wire.PayloadLen(packet)
	if n == 0 && !c.uploading {
		c.parser.stage = stageFirst
	}
	c.seq, c.uploading = packet[3], n == wire.MaxPayload
	return true
}

// Renumber corrects the sequence number of a packet that continues a command. Some clients send
// wrong sequence numbers inside compressed data, where the server does not check them. However, the
// proxy decompresses the packets, and the server rejects an uncompressed packet with a wrong
// number.
func (c *Conversation) Renumber(packet []byte) {
	if c.uploading || c.parser.stage == stageFile {
		packet[3] = c.seq + 1
	}
}

// FromServer consumes bytes from the server, and returns the bytes to send to the client. It may
// overwrite b. The second result is true if the consumed bytes complete a response.
func (c *Conversation) FromServer(b []byte) (out []byte, done bool, err error) {
	if len(c.held) > 0 {
		if c.held = append(c.held, b...); len(c.held) < packetSize(c.held) {
			return nil, false, nil
		}
		b, c.held = c.held, nil
	}
	pending := c.Pending()
	out, moved := b[:0], false // out shares the memory of b until a packet has to be enlarged
	for at := 0; at < len(b) && !c.Upstream.Closed; {
		used := c.passData(b[at:])
		kept := b[at : at+used]
		if used == 0 {
			if used, kept, err = c.control(b[at:]); err != nil {
				return nil, false, err
			}
		}
		if used == 0 {
			c.held = bytes.Clone(b[at:])
			break
		}
		switch {
		case len(kept) > used && !moved:
			out, moved = slices.Concat(out, kept), true
		case len(out) == at && !moved:
			out = b[:at+len(kept)]
		default:
			out = append(out, kept...)
		}
		at += used
	}
	return out, pending && !c.Pending(), nil
}

// Suspend tells the Conversation that a COM_CHANGE_USER has been sent. The Handshake, not the
// Conversation, parses the response to that command. Another member's proxy can send out-of-band
// messages before the response; see SkipMessages.
func (c *Conversation) Suspend() { c.suspended = c.viaMember }

// SkipMessages consumes the out-of-band messages that another member's proxy sends before the
// response to a COM_CHANGE_USER. It returns the remaining bytes, which the Handshake must parse.
func (c *Conversation) SkipMessages(b []byte) []byte {
	if !c.suspended {
		return b
	}
	for b = append(c.held, b...); len(b) >= wire.HeaderSize && !c.Upstream.Closed; {
		if wire.PayloadLen(b) > 0 {
			c.held, c.suspended = nil, false
			return b
		}
		used, _ := c.Upstream.receive(b)
		if used == 0 {
			break
		}
		b = b[used:]
	}
	c.held = b
	return nil
}

// passData returns how many leading bytes of b are rows or column definitions, which go to the
// client unchanged. To process large results quickly, it inspects only the first five bytes of each
// packet.
func (c *Conversation) passData(b []byte) int {
	p, at := &c.parser, c.skip
	for p.capture == nil && at+wire.HeaderSize <= len(b) {
		n := wire.PayloadLen(b[at:])
		if !c.continued {
			if n == 0 || at+wire.HeaderSize == len(b) || !p.isData(b[at+wire.HeaderSize], n) {
				break
			}
			p.data(nil)
		}
		c.begun = true
		c.seq = b[at+3]
		c.continued = n == wire.MaxPayload
		at += wire.HeaderSize + n
	}
	c.skip = max(at-len(b), 0)
	return at - c.skip
}

// control consumes the packet or out-of-band message at the beginning of b, if it is complete. It
// returns the number of bytes consumed, and the bytes to send to the client. Those bytes share the
// memory of b, unless the packet had to be enlarged.
func (c *Conversation) control(b []byte) (used int, kept []byte, err error) {
	p, size := &c.parser, packetSize(b)
	switch {
	case len(b) < size:
		return 0, nil, nil
	case size == wire.HeaderSize && c.viaMember && !c.begun:
		if used, ok := c.Upstream.receive(b); ok {
			return used, nil, nil
		}
		return 0, nil, fmt.Errorf("read message %d of the master's proxy: %w", b[3], ErrProtocol)
	case size == wire.HeaderSize, size == wire.HeaderSize+wire.MaxPayload:
		return 0, nil, fmt.Errorf("read response: packet of %d bytes: %w", size, ErrProtocol)
	case !c.Pending():
		c.unsolicited = true
		return size, b[:size], nil
	}
	payload := b[wire.HeaderSize:size:size]
	if p.capture != nil {
		payload = bytes.Clone(payload)
	}
	if payload = p.packet(payload); payload == nil {
		return 0, nil, fmt.Errorf("read the response to command %#x: packet %d begins with %#x and has %d bytes: %w",
			p.command, b[3], b[wire.HeaderSize], size, ErrProtocol)
	}
	switch {
	case p.capture != nil:
		p.capture.Payloads = append(p.capture.Payloads, payload)
	case wire.HeaderSize+len(payload) > size:
		kept = wire.AppendPacket(nil, b[3], payload)
	default:
		kept = truncate(b, len(payload))
	}
	c.begun, c.seq = c.Pending(), b[3]
	if !c.Pending() {
		c.Upstream.Current, p.capture = false, nil
	}
	return size, kept, nil
}

// Interrupted records that the current command is being killed with KILL QUERY. The client then
// gets e in place of the server's error. If the parameter always is true, e also replaces a
// successful end of the response. That is needed because functions such as SLEEP() and BENCHMARK()
// return early without an error when they are killed.
func (c *Conversation) Interrupted(e *wire.Error, always bool) {
	c.parser.interruption, c.parser.failsAnyway = e, always
}

// ExpectKill is like Interrupted for a KILL that may still be denied. It keeps an earlier error.
func (c *Conversation) ExpectKill(e *wire.Error) {
	if c.parser.interruption == nil {
		c.parser.interruption = e
	}
}

// RecordVariables makes the Conversation record the values that the server's session tracker reports
// for the named system variables. It discards the values that have been recorded so far.
func (c *Conversation) RecordVariables(names []string) {
	c.parser.recorded, c.parser.variables = names, nil
}

// Variables returns a copy of the recorded values, by name; see RecordVariables.
func (c *Conversation) Variables() map[string]string { return maps.Clone(c.parser.variables) }

// Pending reports whether a response is outstanding.
func (c *Conversation) Pending() bool { return c.parser.stage != stageDone }

// Idle reports whether a command can be sent.
func (c *Conversation) Idle() bool { return !c.Pending() && !c.uploading }

// ClientBusy reports whether a command of the client is in progress.
func (c *Conversation) ClientBusy() bool { return !c.Idle() && c.parser.capture == nil && !c.own }

// MarkOwn records that the current command is the proxy's, although its response is not captured.
func (c *Conversation) MarkOwn() { c.own = true }

// AwaitsFile reports whether the server is waiting for the client's file of LOAD DATA LOCAL.
func (c *Conversation) AwaitsFile() bool { return c.parser.stage == stageFile }

// Unanswered reports whether the whole command has been sent and nothing of the response has arrived.
func (c *Conversation) Unanswered() bool { return c.Pending() && !c.begun && !c.uploading }

// AwaitsResult reports whether the whole command has been sent, including any file, and the response so far consists of
// whole results.
func (c *Conversation) AwaitsResult() bool { return c.parser.stage == stageFirst && !c.uploading }

// Streaming reports whether the response is a binary log stream.
func (c *Conversation) Streaming() bool { return c.Pending() && IsStream(c.parser.command) }

// Ending reports whether the session is about to end: the client has sent COM_QUIT, or the server
// has sent a packet although no command was pending.
func (c *Conversation) Ending() bool { return c.unsolicited || c.parser.command == wire.ComQuit }

// Failed reports whether the last complete response has ended with an error.
func (c *Conversation) Failed() bool { return c.parser.failed }

// TransactionUntouched reports whether the server's tracker has last shown a transaction that has used no table.
func (c *Conversation) TransactionUntouched() bool { return c.parser.untouched }

// Status returns the status flags of the last result.
func (c *Conversation) Status() uint16 { return c.parser.result.Status }

// SessionStatus returns the status flags for a response that the proxy generates itself. These are
// the flags of the last result, without those that apply only to that result, such as
// SERVER_MORE_RESULTS_EXISTS.
func (c *Conversation) SessionStatus() uint16 {
	return c.Status() & wire.StatusOfSession
}

// ErrorSeq returns the sequence number for an ERR packet that replaces the pending response. If no
// command is in progress, it returns the number with which the response to the next command begins.
// It returns false in the middle of a result, where no ERR packet can be sent.
func (c *Conversation) ErrorSeq() (byte, bool) {
	if !c.ClientBusy() {
		return 1, true
	}
	return c.seq + 1, !c.uploading && (!c.begun || c.parser.stage == stageFirst)
}
