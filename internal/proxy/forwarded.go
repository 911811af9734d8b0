package proxy

import (
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// answerMember is the stage that answers the commands of a member that has forwarded a session.
func (d *dispatcher) answerMember() result {
	switch {
	case len(d.payload) == 1 && d.payload[0] == protocol.ComInspect:
		return end(d.respond(wire.AppendPacket(nil, 1, d.s.port.proxy.inspections.encoded(d.s))))
	case len(d.payload) > 1 && d.payload[0] == protocol.ComPermit:
		return end(d.lendPermits(d.payload))
	case len(d.payload) == claimSize && d.payload[0] == protocol.ComClaim:
		return end(d.answerClaim())
	}
	return next()
}
