package proxy

import (
	"context"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// localSession returns the session of any port that has the given connection ID on the local server. It
// returns nil if there is none whose commands the proxy can parse.
func (p *Proxy) localSession(connection uint32) *session {
	for _, s := range slices.Concat(p.rw.all(), p.ro.all()) {
		if s.parses(connection) {
			return s
		}
	}
	return nil
}

// InterruptStatement interrupts the statement that a connection of the local server is running. If the statement
// fails for that reason, its client gets the given error. The result is false if the proxy does not control the
// connection, as for a scheduled event.
func (p *Proxy) InterruptStatement(connection uint32, code uint16, message string) bool {
	s := p.localSession(connection)
	if s == nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conversation.ClientBusy() {
		s.conversation.Interrupted(new(failure(code, stateGeneral, message)), false)
		s.startKill(true)
	}
	return true
}

// RefuseCommit keeps the open transaction of a connection from committing; see limitTransaction. The result is false
// if the proxy does not control the connection.
func (p *Proxy) RefuseCommit(connection uint32, code uint16, message string) bool {
	s := p.localSession(connection)
	if s == nil {
		return false
	}
	s.stages.size.refusal.Store(new(failure(code, stateGeneral, message)))
	return true
}

// ReleaseConnection closes a connection of the local server between two commands, so that the server frees its
// resources. If possible, the session continues on a new connection, as after a switchover. Otherwise it
// ends with the given error. The result is false if the proxy does not control the connection, or if the
// session stays busy until ctx ends.
func (p *Proxy) ReleaseConnection(ctx context.Context, connection uint32, code uint16, message string) bool {
	s := p.localSession(connection)
	if s == nil {
		return false
	}
	for s.parses(connection) {
		if s.port.rw && detachInBatches(ctx, []*session{s}) > 0 {
			break
		}
		if s.closeIfIdle(connection, failure(code, stateLost, message), ctx.Err() != nil) {
			break
		}
		if ctx.Err() != nil {
			return false
		}
		await(nil, ctx.Done(), sweepInterval)
	}
	return true
}

// closeIfIdle ends the session if it is idle on the given connection. Unless force is set, it spares a
// session that may still migrate.
func (s *session) closeIfIdle(connection uint32, reason wire.Error, force bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.handshake.Greeting.Connection != connection || !s.dispatcher.ready():
		return false
	case !force && s.port.rw && s.drainer.mayLeaveEarly():
		return false
	case s.role == roleLink:
		s.stop(ending{kind: endClosed})
	default:
		s.stop(ending{kind: endClosed, failure: reason, always: true})
	}
	return true
}
