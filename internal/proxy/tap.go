package proxy

import (
	"bytes"
	"sync"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// tap samples a session of an external server, whose bytes the proxy relays unchanged. It reads copies of those
// bytes, and sends nothing. It follows the session from its login, even while no samples are taken, because a
// sample needs the session's schema, settings and prepared statements. The session's mu guards it.
type tap struct {
	proxy *Proxy
	// blind is the reason why the session's commands can only be counted. spoke is set if the client has sent
	// the last bytes.
	blind string
	spoke bool

	user         string
	caps         uint32
	conversation protocol.Conversation
	state        state.Session
	command      state.Command
	execution    *state.Execution // nil unless the current command is sampled
}

// loggedIn begins to follow the session after a login or a COM_CHANGE_USER.
func (t *tap) loggedIn(h *protocol.Handshake) {
	if h.Phase == protocol.PhaseOpaque {
		t.giveUp(skipUnparsed)
	}
	if t.blind == "" {
		*t = tap{proxy: t.proxy, user: h.Login.User, caps: h.Caps, conversation: protocol.NewConversation(h.Caps, h.Status, false)}
		t.state.LoggedIn(h, state.TrackerSettings{})
	}
}

// giveUp stops parsing the session, and frees its state.
func (t *tap) giveUp(reason string) { *t = tap{proxy: t.proxy, blind: reason} }

// fromClient reads a packet before the server gets it. It returns true if the packet is known to
// continue a command, such as the data of LOAD DATA LOCAL.
func (t *tap) fromClient(packet []byte) (continues bool) {
	switch payload := packet[wire.HeaderSize:]; {
	case t.blind != "":
	case t.caps == 0: // the client has not waited for the end of its login
		t.giveUp(skipUnparsed)
	case t.conversation.Continue(packet):
		continues = !t.conversation.Streaming() // a stream can end before the server reads the packet
	case !t.conversation.Idle(), len(payload) == 0, payload[0] == wire.ComClone: // the client does not wait for responses, for example
		t.giveUp(skipUnparsed)
	case payload[0] != wire.ComChangeUser:
		t.conversation.Begin(packet, t.describe(payload), nil)
	}
	if t.blind != "" && !t.spoke {
		t.proxy.sampler.skip(t.blind)
	}
	t.spoke = true
	return continues
}

// describe returns the observer for a command's response, or nil if the response does not matter.
func (t *tap) describe(payload []byte) protocol.Observer {
	sampling := t.proxy.sampler.on.Load()
	if !sampling && t.keepsState(payload) {
		return nil
	}
	t.state.Describe(&t.command, bytes.Clone(payload))
	if sampling {
		t.execution = executionOf(&t.command)
	}
	_, _ = t.command.Send() // called only to record the types of parameters, and closed statements
	return &t.command
}

// keepsState reports whether a command is one query or DML statement. These change nothing that a sample needs.
func (t *tap) keepsState(payload []byte) bool {
	const head = 256
	at, ok := protocol.ArgumentOffset(payload, t.caps)
	if !ok || payload[0] != wire.ComQuery || bytes.IndexByte(payload[at:], ';') >= 0 {
		return false
	}
	lexer := sqltext.NewLexer(string(payload[at:min(at+head, len(payload))]), t.state.Mode())
	return isQueryOrDML(lexer.Next())
}

// tapBuffers holds the buffers for copies of servers' bytes, which the parsers may overwrite.
var tapBuffers = sync.Pool{New: func() any { return new([]byte) }}

// fromServer reads bytes before the client gets them.
func (t *tap) fromServer(b []byte) {
	t.spoke = false
	if t.blind != "" || t.caps == 0 {
		return
	}
	buffer := tapBuffers.Get().(*[]byte)
	defer tapBuffers.Put(buffer)
	*buffer = append((*buffer)[:0], b...)
	switch _, done, err := t.conversation.FromServer(*buffer); {
	case err != nil:
		t.giveUp(skipUnparsed)
	case done && t.execution != nil:
		t.proxy.sample(t.execution, t.user, t.conversation.Failed())
		t.execution = nil
	}
}
