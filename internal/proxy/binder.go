package proxy

import (
	"net"
	"regexp"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Binder lets prepared statements read values that mysqld does not have, and that can change
// between executions. The Binder rewrites the client's SQL text to read those values from user
// variables named @phxsql_*, and sets these variables before each execution. When the session
// migrates, the proxy prepares the rewritten text again on the new server.
type Binder interface {
	// Substitute returns the SQL text that the server should prepare in place of the client's
	// statement, or "" to prepare the statement unchanged. The new text must have the same
	// parameters and result columns as the original. The method is called for every statement that
	// a client prepares, and must be cheap. A *wire.Error refuses the statement.
	Substitute(script *sqltext.Script) (string, error)
	// Bind sets the user variables that a rewritten statement reads, and is called before each
	// execution of that statement. It receives the names of the variables, and a function that runs
	// SQL in the client's session. If Bind returns a *wire.Error, the client gets that error.
	Bind(variables []string, query func(sql string) (rows [][][]byte, err error)) error
}

const boundPrefix = "@phxsql_"

var boundVariable = regexp.MustCompile(boundPrefix + `[a-z_]{1,32}`)

// boundVariables returns the names of the user variables that a text from Binder.Substitute reads.
// They are the ones that begin with boundPrefix.
func boundVariables(substitute string) []string {
	var names []string
	for _, name := range boundVariable.FindAll([]byte(substitute), -1) {
		names = append(names, string(name))
	}
	slices.Sort(names)
	return slices.Clone(slices.Compact(names))
}

// boundStatements records the prepared statements whose text the Binder has replaced on the local
// server. For each, it lists the user variables that must be set before an execution.
type boundStatements struct {
	server net.Conn            // the connection that has the statements
	byID   map[uint32][]string // the server's max_prepared_stmt_count limits its size
	byName map[string][]string // includes statements whose PREPARE has failed; see maxBoundNames
}

// maxBoundNames limits the number of statement names in boundStatements.byName, to four times the
// default of max_prepared_stmt_count. For statements beyond the limit, the Binder sets no user
// variables. Those statements then read mysqld's values instead of the Binder's.
const maxBoundNames = 1 << 16

// boundHere returns the prepared statements that the Binder has rewritten on the session's current
// server. After the session has migrated to another server, the result is empty again.
func (d *dispatcher) boundHere() boundStatements {
	bound := &d.s.stages.bound
	if bound.server != d.server {
		*bound = boundStatements{d.server, map[uint32][]string{}, map[string][]string{}}
	}
	return *bound
}

// substitutePrepare is the stage that lets the Binder replace the SQL text of each PREPARE statement in a
// command; see Binder.Substitute.
func (d *dispatcher) substitutePrepare() result {
	binder := d.s.port.proxy.opt.Binder
	if binder == nil {
		return next()
	}
	return nextOrRefuse(d.command.SubstitutePrepare(binder.Substitute))
}

// followsNames reports whether a query with the given text can concern followNamed.
func (d *dispatcher) followsNames(text string) bool {
	return d.s.port.proxy.opt.Binder != nil && (len(d.s.stages.bound.byName) > 0 || strings.Contains(text, boundPrefix))
}

// followNamed returns the user variables that the Binder must set before the EXECUTE statements of
// a COM_QUERY. To know these variables, followNamed also watches for PREPARE and DEALLOCATE
// PREPARE. It remembers, by statement name, which @phxsql_* variables each prepared statement
// reads.
func (d *dispatcher) followNamed(script *sqltext.Script) (variables []string) {
	if !d.followsNames(script.Text) {
		return nil
	}
	named := d.boundHere().byName
	for i := range script.Statements {
		s := script.Statements[i].Head(4)
		name := s.At(1).Lower()
		switch {
		case s.Is(0, "execute"):
			variables = append(variables, named[name]...)
		case s.Is(0, "prepare"):
			delete(named, name)
			if read := boundVariables(s.At(3).Text); len(read) > 0 && len(named) < maxBoundNames {
				named[strings.Clone(name)] = read
			}
		case s.Is(0, "deallocate", "drop") && s.Is(1, "prepare"):
			delete(named, s.At(2).Lower())
		}
	}
	return variables
}

// bindable asks the Binder whether the text of a COM_STMT_PREPARE must be replaced. If so, it
// returns the payload to send instead, and a function to call with the statement ID that the server
// assigns. Otherwise it returns nil.
func (d *dispatcher) bindable(script *sqltext.Script) (substitute []byte, record func(id uint32), err error) {
	binder := d.s.port.proxy.opt.Binder
	if binder == nil {
		return nil, nil, nil
	}
	text, err := binder.Substitute(script)
	if err != nil || text == "" || 1+len(text) >= wire.MaxPayload {
		return nil, nil, err
	}
	byID := d.boundHere().byID
	return append([]byte{wire.ComStmtPrepare}, text...), func(id uint32) { byID[id] = boundVariables(text) }, nil
}

// bindVariables is the stage for prepared statements that read the Binder's values. It replaces the text of
// such a statement when it is prepared, and sets the user variables before each execution.
func (d *dispatcher) bindVariables() result {
	if d.s.target.Kind != RouteLocal || len(d.payload) == wire.MaxPayload {
		return next()
	}
	bound := &d.s.stages.bound
	id, _ := protocol.StatementID(d.payload)
	var variables []string
	switch d.payload[0] {
	case wire.ComStmtPrepare:
		substitute, record, err := d.bindable(d.script())
		if substitute == nil {
			return nextOrRefuse(err)
		}
		d.observer = &prepareObserver{Observer: d.observer, record: record}
		return replace(substitute)
	case wire.ComQuery:
		variables = d.followNamed(d.script())
	case wire.ComStmtExecute:
		variables = bound.byID[id]
	case wire.ComStmtClose:
		delete(bound.byID, id)
	case wire.ComReset, wire.ComChangeUser:
		*bound = boundStatements{}
	}
	if len(variables) == 0 || bound.server != d.server {
		return next()
	}
	return nextOrRefuse(d.s.port.proxy.opt.Binder.Bind(variables, d.ownRows))
}

// ownRows runs a query of the proxy's own in the client's session, like ownQuery, and returns the
// fields of the result rows.
func (d *dispatcher) ownRows(sql string) (rows [][][]byte, err error) {
	r, err := d.ownQuery(sql)
	if err != nil {
		return nil, err
	}
	return rowFields(r), nil
}

// rowFields returns the fields of each row of a text result.
func rowFields(r *protocol.Response) (rows [][][]byte) {
	for _, row := range r.Rows {
		rows = append(rows, protocol.Fields(row))
	}
	return rows
}
