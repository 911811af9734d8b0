package proxy

import (
	"bytes"
	"errors"
	"net"
	"regexp"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
)

// Binder supplies prepared statements with values that the server does not have, and that can
// change between executions. The local server prepares a substitute statement, which reads those
// values from user variables. The names of the variables begin with boundPrefix. When the session
// migrates, the substitute is prepared again on the new server.
type Binder interface {
	// Substitute returns the text to prepare in place of the client's statement, or "" if the
	// statement needs no substitute. The substitute must have the same parameters and columns as
	// the original. The method is called for every statement that a client prepares, and must be
	// cheap.
	Substitute(text []byte) string
	// Bind sets the user variables before each execution. It receives the names of the variables that
	// the substitute reads, and a function that runs a statement in the session. A *wire.Error is the
	// response to the client.
	Bind(variables []string, query func(sql string) (rows [][][]byte, err error)) error
}

const boundPrefix = "@phxsql_"

var boundVariable = regexp.MustCompile(boundPrefix + `[a-z_]{1,32}`)

// boundVariables returns the user variables that a substitute reads.
func boundVariables(substitute string) []string {
	var names []string
	for _, name := range boundVariable.FindAll([]byte(substitute), -1) {
		names = append(names, string(name))
	}
	slices.Sort(names)
	return slices.Clone(slices.Compact(names))
}

// boundStatements holds the user variables of each substitute that the local server has prepared.
type boundStatements struct {
	server net.Conn            // the connection that has the statements
	byID   map[uint32][]string // the server's max_prepared_stmt_count limits its size
	byName map[string][]string // includes statements whose PREPARE has failed; see maxBoundNames
}

// maxBoundNames limits boundStatements.byName to four times the default of max_prepared_stmt_count.
// Statements beyond the limit read the server's own values.
const maxBoundNames = 1 << 16

// boundHere returns the substitutes that are prepared on the session's current server.
func (d *dispatcher) boundHere() boundStatements {
	if d.bound.server != d.server {
		d.bound = boundStatements{d.server, map[uint32][]string{}, map[string][]string{}}
	}
	return d.bound
}

// substitutePrepare replaces the texts of a command's PREPARE statements with the Binder's
// substitutes.
func (d *dispatcher) substitutePrepare(c *state.Command) error {
	if binder := d.s.port.proxy.opt.Binder; binder != nil {
		return c.SubstitutePrepare(binder.Substitute)
	}
	return nil
}

// followNamed records the substitutes that a query to the local server prepares with PREPARE. It
// returns the user variables of the substitutes that the query executes.
func (d *dispatcher) followNamed(payload []byte) (variables []string) {
	if d.s.port.proxy.opt.Binder == nil || payload[0] != wire.ComQuery || d.s.target.Kind != RouteLocal || len(payload) == wire.MaxPayload ||
		len(d.bound.byName) == 0 && !bytes.Contains(payload, []byte(boundPrefix)) {
		return nil
	}
	at, ok := protocol.ArgumentOffset(payload, d.s.handshake.Caps)
	if !ok {
		return nil
	}
	const maxTokens = 1 << 12
	named := d.boundHere().byName
	for _, s := range sqltext.Head(string(payload[at:]), sqltext.Mode{}, maxTokens).Split(";") {
		switch name := s.At(1).Lower(); {
		case s.Is(0, "execute"):
			variables = append(variables, named[name]...)
		case s.Is(0, "prepare"):
			delete(named, name)
			if read := boundVariables(s.At(3).Text); len(read) > 0 && len(named) < maxBoundNames {
				named[name] = read
			}
		case s.Is(0, "deallocate", "drop") && s.Is(1, "prepare"):
			delete(named, s.At(2).Lower())
		}
	}
	return variables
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
	byID := d.boundHere().byID
	return append([]byte{wire.ComStmtPrepare}, text...), func(id uint32) { byID[id] = boundVariables(text) }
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
	variables := d.followNamed(payload)
	if d.bound.server != d.server {
		return d.forward(payload, o)
	}
	switch id, _ := protocol.StatementID(payload); payload[0] {
	case wire.ComStmtExecute:
		variables = d.bound.byID[id]
	case wire.ComStmtClose:
		delete(d.bound.byID, id)
	case wire.ComReset, wire.ComChangeUser:
		d.bound = boundStatements{}
	}
	if len(variables) == 0 || len(payload) == wire.MaxPayload {
		return d.forward(payload, o)
	}
	err := d.s.port.proxy.opt.Binder.Bind(variables, d.ownRows)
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
