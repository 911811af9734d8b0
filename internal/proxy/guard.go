package proxy

import (
	"context"
	"math"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// Guard intercepts statements on the local server that followers cannot reproduce without its help.
// It also sees the sessions that other members forward, regardless of their release.
type Guard interface {
	// Concerns reports whether Admit must be called for a statement. It is called for every query,
	// and must be cheap.
	Concerns(text []byte) bool
	// Admit is called before the command is executed. A *wire.Error rejects the command. Otherwise
	// done, unless it is nil, is called when the response is complete; it must not block. The
	// context ends with the session.
	Admit(ctx context.Context, c *GuardedCommand) (done func(), err error)
}

// GuardedCommand is a query, or the preparation or an execution of a statement.
type GuardedCommand struct {
	Connection    uint32 // the server's ID of the session
	Text          string
	Executes      bool // it is executed on the master, not only prepared or sent to the read-only port
	InTransaction bool
	Session       *GuardedSession
	// Query runs a statement in the session, and returns the number of its rows. It is nil if another
	// member executes the command, and only Session is to be updated.
	Query func(sql string) (rows int, err error)
}

// GuardedSession is the Guard's per-session state.
type GuardedSession struct {
	Watched bool // the Guard sees every statement, regardless of Concerns
	Notes   []string
	// Definitions are statements that EXECUTE may run, and that the Guard must then check.
	Definitions []string
}

// maxGuardedStatements limits the prepared statements that are remembered for a session. At the limit,
// the oldest one is executed without the Guard.
const maxGuardedStatements = 1024

// guardState has the same ownership rules as the dispatcher's state.
type guardState struct {
	GuardedSession
	prepared map[uint32]string // for a forwarded session, the prepared statements that concern the Guard
	ctx      context.Context   // ends with the session; nil until it is needed
}

// admitGuarded lets the Guard see a command, and returns the observer for its response. The command is
// nil if another member keeps the session's state.
func (d *dispatcher) admitGuarded(payload []byte, c *state.Command) (protocol.Observer, error) {
	var observer protocol.Observer
	if c != nil {
		observer = c
	}
	s, guard := d.s, d.s.port.proxy.opt.Guard
	if guard == nil || len(payload) == 0 || len(payload) == wire.MaxPayload {
		return observer, nil
	}
	text := d.guardedText(guard, payload, c)
	if text == "" {
		return observer, nil
	}
	if s.target.Kind != RouteLocal { // the session may migrate to this node
		_, err := guard.Admit(context.Background(), &GuardedCommand{Text: text, Session: &d.guard.GuardedSession})
		return observer, err
	}
	socket.Leave(s.socket)
	if d.guard.ctx == nil {
		d.guard.ctx, _ = s.context(math.MaxInt64)
	}
	s.mu.Lock()
	open := s.conversation.Status()&wire.StatusInTransaction != 0
	s.mu.Unlock()
	prepares := payload[0] == wire.ComStmtPrepare
	done, err := guard.Admit(d.guard.ctx, &GuardedCommand{
		Connection: s.handshake.Greeting.Connection, Text: text, Executes: s.port.rw && !prepares, InTransaction: open,
		Session: &d.guard.GuardedSession, Query: d.countRows,
	})
	if err != nil { // the Guard may have failed because the server is gone, which must not be reported as a rejection
		if _, lost := d.Do([]byte{wire.ComPing}); lost != nil {
			return observer, lost
		}
	}
	switch {
	case prepares && c == nil:
		observer = &guardObserver{state: &d.guard, prepares: text, done: done}
	case done != nil:
		observer = &guardObserver{next: observer, done: done}
	}
	return observer, err
}

// guardedText returns the text of a command if the Guard must see it.
func (d *dispatcher) guardedText(guard Guard, payload []byte, c *state.Command) string {
	var text []byte
	switch id, _ := protocol.StatementID(payload); payload[0] {
	case wire.ComQuery:
		if at, ok := protocol.ArgumentOffset(payload, d.s.handshake.Caps); ok {
			text = payload[at:]
		}
	case wire.ComStmtPrepare:
		text = payload[1:]
	case wire.ComStmtExecute:
		if c == nil {
			return d.guard.prepared[id]
		}
		if d.guard.Watched || !c.Analysis.Has(statement.Select, statement.Insert, statement.Update) {
			text = []byte(c.Text)
		}
	case wire.ComStmtClose:
		delete(d.guard.prepared, id)
	}
	if d.guard.Watched || len(text) > 0 && guard.Concerns(text) {
		return string(text)
	}
	return ""
}

func (d *dispatcher) countRows(sql string) (int, error) {
	r, err := d.Do(protocol.Query(sql, d.s.handshake.Caps))
	if err != nil {
		return 0, err
	}
	if r.Err != nil {
		return 0, r.Err
	}
	return len(r.Rows), nil
}

// guardObserver reports the end of a response. If state is set, it also records a new prepared statement.
type guardObserver struct {
	next     protocol.Observer // can be nil
	state    *guardState
	prepares string
	done     func()
}

// Result implements protocol.Observer.
func (o *guardObserver) Result(r *protocol.Result) {
	if o.next != nil {
		o.next.Result(r)
	}
}

// Prepared implements protocol.Observer.
func (o *guardObserver) Prepared(id uint32, parameters int, warnings uint16) uint32 {
	if o.state == nil {
		return o.next.Prepared(id, parameters, warnings)
	}
	if o.state.prepared == nil {
		o.state.prepared = map[uint32]string{}
	}
	if len(o.state.prepared) == maxGuardedStatements {
		oldest := id
		for other := range o.state.prepared {
			oldest = min(oldest, other)
		}
		delete(o.state.prepared, oldest)
	}
	o.state.prepared[id] = o.prepares
	return id
}

// Done implements protocol.Observer.
func (o *guardObserver) Done(code uint16) {
	if o.done != nil {
		o.done()
	}
	if o.next != nil {
		o.next.Done(code)
	}
}

// Refuse ends the session of one of the local server's connections, with an error as the response to its
// current command. The caller must make sure that the command does not commit.
func (p *Proxy) Refuse(connection uint32, e *wire.Error) {
	for _, s := range p.rw.all() {
		s.mu.Lock()
		if s.target.Kind == RouteLocal && s.handshake.Greeting.Connection == connection {
			s.stop(ending{kind: endClosed, failure: *e})
		}
		s.mu.Unlock()
	}
}
