package proxy

import (
	"strconv"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// A KILL that waited for the next master would come too late, because its target waits for the same master. If both sessions
// are between two servers and belong to the same user, the KILL needs no privilege, and the nodes execute it themselves.

// mentionsKill is a cheap test of whether a command may be a KILL.
func mentionsKill(payload []byte) bool {
	return len(payload) > 0 && (payload[0] == wire.ComKill || (payload[0] == wire.ComQuery && containsFold(payload, "kill")))
}

// killWithoutServer is the stage that executes such a KILL. Any other KILL waits for a server.
func (d *dispatcher) killWithoutServer() result {
	s, p := d.s, d.s.port.proxy
	operand, query, _ := parseKill(d.payload[0], d.payload[1:], d.script())
	id, err := strconv.ParseUint(operand, 10, 32)
	if err != nil || p.rw.ids.find(uint32(id)) == s {
		return next()
	}
	socket.HandOff(s.socket)
	ctx, cancel := s.context(2 * membersTimeout)
	defer cancel()
	known := p.AnnounceKill(ctx, Kill{ID: uint32(id), Query: query, Urgent: true})
	kills := len(known) == 1 && known[0].Connection == 0 && known[0].User == s.handshake.Login.User
	p.AnnounceKill(ctx, Kill{ID: uint32(id), Query: query, Urgent: true, Done: kills, Failed: !kills})
	if !kills {
		return next()
	}
	d.command.SucceededWithoutServer()
	s.stages.replay.skipCommand()
	ok := protocol.Result{Status: d.state.Status()}
	return end(d.respond(wire.AppendPacket(nil, 1, ok.Append(nil))))
}
