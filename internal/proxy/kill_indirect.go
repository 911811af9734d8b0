package proxy

import (
	"regexp"
	"slices"
	"strconv"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
)

// Killer sees only a KILL that is sent as text. The node that tracks the client's session handles
// the other forms.

// preparedKillAsText returns the COM_QUERY payload that replaces the execution of a prepared KILL,
// or nil for any other command. Both commands have the same response.
func (d *dispatcher) preparedKillAsText(c *state.Command) []byte {
	text := c.PreparedKill()
	if text == "" || !(Killer{}).Takes(wire.ComQuery, []byte(text)) {
		return nil
	}
	return protocol.Query(text, d.s.handshake.Caps)
}

var integers = regexp.MustCompile(`\b[0-9]+\b`)

// maxIndirectIDs limits the numbers that announceIndirectKill examines in one command.
const maxIndirectIDs = 16

// announceIndirectKill handles a command that may execute a KILL whose operand cannot be translated,
// such as one in a stored program. Each number in the command may be that operand, and is announced.
// The command is refused if such a number is a session's former ID, and also a read-only session's
// current one.
func (d *dispatcher) announceIndirectKill(c *state.Command) error {
	s, p := d.s, d.s.port.proxy
	if !s.port.rw || !c.MayKill(p.opt.Programs) || (Killer{}).Takes(wire.ComQuery, []byte(c.Text)) {
		return nil
	}
	socket.Leave(s.socket)
	ctx, cancel := s.context(membersTimeout)
	defer cancel()
	for _, number := range integers.FindAllString(c.Text, maxIndirectIDs) {
		parsed, err := strconv.ParseUint(number, 10, 32)
		if err != nil {
			continue
		}
		id := uint32(parsed)
		known := p.AnnounceKill(ctx, Kill{ID: id, Query: true, ReadOnly: true})
		if slices.ContainsFunc(known, func(c Client) bool { return c.Port == p.rw.name && c.Connection != id }) &&
			slices.ContainsFunc(append(known, p.Clients()...), func(c Client) bool { return c.Port == p.ro.name && c.Connection == id }) {
			return ambiguousID(id)
		}
	}
	return nil
}
