package proxy

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// No client has the privilege to set global variables, so the proxy handles an administrator's SET
// GLOBAL itself. On the node that would execute the statement, the proxy sends the server a
// substitute statement, which only evaluates the assigned expressions. For SET GLOBAL
// max_connections = 2 * ?, the substitute stores the value of 2 * ? in the user variable
// @phxsql_globals. The proxy then passes the value to Options.SetGlobals. The substitute has the
// same parameters as the original and returns no rows, so it also works as a prepared statement.

// GlobalChange is a change of global variables that an administrator has requested.
type GlobalChange struct {
	User, Client string // the user name and the address of the client
	// Set holds the new values as text, by the lowercase name of the variable.
	Set map[string]string
	// Reset holds the variables that return to their defaults. A name maps to true for RESET
	// PERSIST without IF EXISTS, which must fail if the variable has no stored setting.
	Reset map[string]bool
}

const (
	// globalValues is the user variable that receives the evaluated values of a client's SET
	// GLOBAL; see dispatcher.substitute. Each value is encoded in hexadecimal, or as nullValue, and
	// is followed by a comma.
	globalValues = "@phxsql_globals"
	nullValue    = "NULL"

	stateInvalid = "42000"
)

// errNotAdministrator is MySQL's error for SET GLOBAL without the privilege.
var errNotAdministrator = state.PrivilegeError("SUPER or SYSTEM_VARIABLES_ADMIN")

// setGlobals is the stage that carries out an administrator's SET GLOBAL, or prepares its substitute.
func (d *dispatcher) setGlobals() result {
	g := d.globalOf(d.script())
	if g == nil {
		return next()
	}
	allowed, err := d.isAdministrator()
	switch code := d.payload[0]; {
	case err != nil:
		return end(err)
	case !allowed && code != wire.ComStmtExecute && !g.Component: // the server refuses the statement
		return next()
	case code == wire.ComStmtPrepare:
		return replace(d.substitute(code, g))
	case code == wire.ComQuery:
		return end(d.executeGlobal(d.substitute(code, g), g, allowed))
	}
	return end(d.executeGlobal(d.payload, g, allowed))
}

// globalOf returns the parsed statement if a script changes the local server's global variables, as SET
// GLOBAL does. Otherwise it returns nil.
func (d *dispatcher) globalOf(script *sqltext.Script) *statement.Global {
	if d.s.port.proxy.opt.SetGlobals == nil || d.s.target.Kind != RouteLocal {
		return nil
	}
	return statement.ParseGlobal(script)
}

// substitute returns the payload that the server receives in place of the SET GLOBAL statement g.
// This payload is a COM_QUERY or COM_STMT_PREPARE that changes no global variable. It only
// evaluates the assigned expressions, and stores their values in a user variable.
func (d *dispatcher) substitute(code byte, g *statement.Global) []byte {
	text := "SET " + globalValues + " = CONCAT(''"
	for _, a := range g.Assignments {
		if a.Value != "" {
			text += ", IFNULL(HEX(CONVERT((" + a.Value + ") USING utf8mb4)), '" + nullValue + "'), ','"
		}
	}
	text += ")"
	if code == wire.ComQuery {
		return protocol.Query(text, d.s.handshake.Caps)
	}
	return append([]byte{code}, text...)
}

// executeGlobal carries out the SET GLOBAL statement g, and responds to the client. The parameter
// substitute is a statement that only evaluates the assigned expressions, and is sent to the server
// first. From then on, the client's command is never retried: a lost server connection ends the
// session.
func (d *dispatcher) executeGlobal(substitute []byte, g *statement.Global, allowed bool) error {
	s := d.s
	ok, values, err := d.evaluate(substitute, d.observer)
	refusal, refused := errors.AsType[*wire.Error](err)
	switch {
	case refused:
	case err != nil:
		s.finish(ending{kind: endCut, failure: outcomeUnknown(err.Error())})
		return errDetached
	case !allowed:
		refusal = errNotAdministrator
	default:
		refusal = d.changeGlobals(g, values)
	}
	if refusal == nil {
		return d.respond(wire.AppendPacket(nil, 1, ok.Append(nil)))
	}
	var c state.Command
	d.state.Describe(&c, protocol.Query("DO 0", s.handshake.Caps))
	_ = c.Refuse(d, refusal, s.port.proxy.opt.Programs) // it fails only if the server is lost, which does not change the outcome
	return d.respond(wire.AppendError(nil, 1, *refusal))
}

// evaluate obtains the values that a SET GLOBAL statement assigns. It executes the given substitute
// statement, which stores those values in a user variable, and then reads and clears that variable.
// It returns an OK packet for the client, and the encoded values (see globalValues). A server error
// is returned as a *wire.Error.
func (d *dispatcher) evaluate(substitute []byte, o protocol.Observer) (ok protocol.Result, values string, err error) {
	first, err := d.roundTrip(substitute, o)
	if err != nil {
		return ok, "", err
	}
	if first.Err != nil {
		return ok, "", first.Err
	}
	read, err := d.ownQuery("SELECT CAST(CONVERT(" + globalValues + " USING ascii) AS BINARY) LIMIT 1")
	if err != nil {
		return ok, "", err
	}
	if len(read.Rows) != 1 {
		return ok, "", fmt.Errorf("read the values of SET GLOBAL: %w", protocol.ErrProtocol)
	}
	last, err := d.ownQuery("SET " + globalValues + " = NULL")
	if err != nil {
		return ok, "", err
	}
	last.Result.AddChanges(first.Result.Changes)
	return last.Result, string(protocol.Fields(read.Rows[0])[0]), nil
}

// ownQuery runs a statement that the proxy itself issues, on the client's server connection. The
// client does not see the response, and dispatcher.command keeps describing the client's statement.
// A server error is returned as a *wire.Error.
func (d *dispatcher) ownQuery(sql string) (*protocol.Response, error) {
	return d.queryAs(new(state.Command), sql)
}

// queryAs runs a statement that the proxy itself issues, on the client's server connection. The
// analysis of the statement is stored in c, and replaces the previous contents of c.
func (d *dispatcher) queryAs(c *state.Command, sql string) (*protocol.Response, error) {
	payload := protocol.Query(sql, d.s.handshake.Caps)
	d.state.Describe(c, payload)
	r, err := d.roundTrip(payload, c)
	if err == nil && r.Err != nil {
		return nil, r.Err
	}
	return r, err
}

// changeGlobals applies the SET GLOBAL statement g by calling Options.SetGlobals. The parameter
// values holds the results of the statement's expressions, each in hexadecimal and followed by a
// comma.
func (d *dispatcher) changeGlobals(g *statement.Global, values string) *wire.Error {
	s := d.s
	switch {
	case !s.port.rw:
		return new(failure(wire.CodePrivilegeNeeded, stateInvalid,
			"global variables are settings of the whole cluster; change them through the read-write port"))
	case g.Unsupported != "":
		return new(failure(wire.CodePrivilegeNeeded, stateInvalid, g.Unsupported))
	}
	change := GlobalChange{User: s.handshake.Login.User, Client: s.addr(), Set: map[string]string{}, Reset: map[string]bool{}}
	for _, a := range g.Assignments {
		delete(change.Set, a.Name) // the last assignment to a variable wins
		delete(change.Reset, a.Name)
		if a.Value == "" {
			change.Reset[a.Name] = a.MustExist
			continue
		}
		encoded, rest, found := strings.Cut(values, ",")
		value, err := hex.DecodeString(encoded)
		if !found || err != nil {
			return &wire.Error{Code: wire.CodeWrongValue, State: stateInvalid,
				Message: fmt.Sprintf("Variable '%s' can't be set to the value of 'NULL'", a.Name)}
		}
		change.Set[a.Name], values = string(value), rest
	}
	ctx, cancel := s.context(math.MaxInt64)
	defer cancel()
	return s.port.proxy.opt.SetGlobals(ctx, change)
}

// isAdministrator reports whether the session has the global privileges CREATE USER and GRANT
// OPTION, directly or through its active roles.
func (d *dispatcher) isAdministrator() (bool, error) {
	r, err := d.ownQuery("SHOW GRANTS")
	if _, refused := errors.AsType[*wire.Error](err); refused { // for example, because the password has expired
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return slices.ContainsFunc(r.Rows, func(row []byte) bool {
		grant := string(protocol.Fields(row)[0])
		return strings.HasSuffix(grant, " WITH GRANT OPTION") && slices.ContainsFunc(rewrite.GlobalPrivileges(grant), func(p string) bool {
			return strings.TrimSpace(p) == "CREATE USER" || p == "ALL PRIVILEGES"
		})
	}), nil
}

// changesGlobals reports whether a command executes a statement that changes global variables.
func changesGlobals(c *state.Command) bool {
	return statement.ParseGlobal(rewrite.ScriptOf(c.Text, c.Mode)) != nil
}

// SetGlobals changes global variables. It returns nil once the change is in effect on the local
// server. If the change fails, it returns the error for the client.
type SetGlobals func(ctx context.Context, c GlobalChange) *wire.Error
