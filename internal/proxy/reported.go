package proxy

import (
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// ReportedVariable is what the proxy has seen of one system variable of a session.
type ReportedVariable struct {
	// Reset is as in Variables. It is zero if the Guard may have missed what the session is
	// executing: in an opaque session, during a command of 16 MiB or more, and for a connection that
	// does not belong to the proxy.
	Reset time.Time
	// Value is the last value that the server has reported since the time Reset, or "".
	Value string
}

// ReportedVariable returns one of Options.RecordedVariables for the session that has the given
// connection ID on the local server.
func (p *Proxy) ReportedVariable(connection uint32, name string) (v ReportedVariable) {
	p.withSession(connection, func(s *session) {
		if s.conversation.ClientBusy() && len(s.dispatcher.packet) <= wire.MaxPayload {
			v.Reset = s.stages.guard.reset
			v.Value, _ = s.conversation.Variable(name)
		}
	})
	return v
}
