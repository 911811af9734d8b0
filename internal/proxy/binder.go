package proxy

import (
	"errors"
	"net"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
)

// Binder gives prepared statements values that the server does not have, and that can change between
// executions. The local server prepares a substitute, which reads the values from user variables.
// The session's state keeps the client's text, so a migration prepares the substitute again.
type Binder interface {
	// Substitute returns the text to prepare in place of the client's, or "" if there is none. It
	// must have the same parameters and columns. It is called for every COM_STMT_PREPARE, and must
	// be cheap.
	Substitute(text []byte) string
	// Bind sets the user variables before each execution. It receives the client's text, and a
	// function that runs a statement in the session. A *wire.Error is the response to the client.
	Bind(text string, query func(sql string) (rows [][][]byte, err error)) error
}

// boundStatements holds the client's text of each statement for which a substitute was prepared,
// by the server's statement ID. The server's max_prepared_stmt_count limits its size.
type boundStatements struct {
	server net.Conn // the connection on which the IDs are valid
	texts  map[uint32]string
}

// bindable returns the payload that prepares the Binder's substitute, and a function that records
// the statement's ID. It returns nil if the command needs no substitute.
func (d *dispatcher) bindable(payload []byte) (substitute []byte, record func(id uint32)) {
	binder := d.s.port.proxy.opt.Binder
	if binder == nil || payload[0] != wire.ComStmtPrepare || d.s.target.Kind != RouteLocal || len(payload) == wire.MaxPayload {
		return nil, nil
	}
	text := binder.Substitute(payload[1:])
	if text == "" || 1+len(text) >= wire.MaxPayload {
		return nil, nil
	}
	if d.bound.server != d.server {
		d.bound = boundStatements{d.server, map[uint32]string{}}
	}
	texts, original := d.bound.texts, string(payload[1:])
	return append([]byte{wire.ComStmtPrepare}, text...), func(id uint32) { texts[id] = original }
}

// sendBound sends a command to the server, and involves the Binder if the command prepares or
// executes one of its statements. The parameter c is nil if another member tracks the session's state.
func (d *dispatcher) sendBound(payload []byte, c *state.Command, o protocol.Observer) error {
	if len(payload) == 0 {
		return d.forward(payload, o)
	}
	if substitute, record := d.bindable(payload); substitute != nil {
		return d.forward(substitute, &prepareObserver{Observer: o, record: record})
	}
	if len(d.bound.texts) == 0 || d.bound.server != d.server {
		return d.forward(payload, o)
	}
	var err error
	switch id, _ := protocol.StatementID(payload); payload[0] {
	case wire.ComStmtExecute:
		if text, ok := d.bound.texts[id]; ok && len(payload) < wire.MaxPayload {
			err = d.s.port.proxy.opt.Binder.Bind(text, d.ownRows)
		}
	case wire.ComStmtClose:
		delete(d.bound.texts, id)
	case wire.ComReset, wire.ComChangeUser:
		clear(d.bound.texts)
	}
	switch refusal, refused := errors.AsType[*wire.Error](err); {
	case refused && c != nil:
		return d.refuse(refusal, d.packet[3]+1)
	case refused:
		return d.respond(wire.AppendError(nil, d.packet[3]+1, *refusal))
	case err != nil:
		return err
	}
	return d.forward(payload, o)
}

// ownRows is like ownQuery, but returns the fields of the rows.
func (d *dispatcher) ownRows(sql string) (rows [][][]byte, err error) {
	r, err := d.ownQuery(sql)
	if err != nil {
		return nil, err
	}
	for _, row := range r.Rows {
		rows = append(rows, protocol.Fields(row))
	}
	return rows, nil
}
