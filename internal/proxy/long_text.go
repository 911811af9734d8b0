package proxy

import (
	"errors"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/admission"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// isLongText reports whether the command is the first packet of a text of 16 MiB or more.
func (d *dispatcher) isLongText() bool {
	return len(d.payload) == wire.MaxPayload && hasText(d.payload[0])
}

// admitLongText examines the first packet of a long text; see admission.CheckLong. A refusal ends the
// session, because the client is still sending.
func (d *dispatcher) admitLongText() result {
	s := d.s
	socket.HandOff(s.socket)
	at, ok := protocol.ArgumentOffset(d.payload, s.handshake.Caps)
	if !ok { // the query attributes fill the packet
		return next()
	}
	var head sqltext.Script
	rewrite.Recognize(&head, string(d.payload[at:]), d.syntax())
	err := admission.CheckLong(&d.command, &head, d, func(script *sqltext.Script) bool {
		interceptor := s.port.proxy.opt.Interceptor
		return interceptor != nil && interceptor.Handles(wire.ComQuery, nil, script)
	})
	refusal, refused := errors.AsType[*wire.Error](err)
	if !refused {
		return nextUnless(err)
	}
	s.finish(ending{kind: endClosed, failure: *refusal, always: true})
	return end(errDetached)
}
