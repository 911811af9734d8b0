package state

import (
	"errors"
	"strconv"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// Inspection runs the proxy's own queries in a session, before a client's command. These queries
// change FOUND_ROWS(), which the client could read later. An inspection therefore saves and
// restores that value.
type Inspection struct {
	session *Session
	server  server
	saved   *lastResult // the saved FOUND_ROWS(); nil before the first query
}

// save stores the session's FOUND_ROWS(), unless it is already stored. It must be called before
// each query.
func (in *Inspection) save() error {
	if in.saved != nil {
		return nil
	}
	if err := in.session.flush(in.server); err != nil {
		return err
	}
	values, err := in.server.values("FOUND_ROWS()")
	if err != nil {
		return err
	}
	n, _ := strconv.ParseUint(values[0], 10, 64) // FOUND_ROWS() always returns a valid number
	in.saved = &lastResult{foundRows: n}
	return nil
}

// Restore must be called after the last query.
func (in *Inspection) Restore() error {
	if in.saved == nil {
		return nil
	}
	return in.saved.restoreFoundRows(in.server)
}

func (in *Inspection) query(text string) (*protocol.Response, error) {
	if err := in.save(); err != nil {
		return nil, err
	}
	r, err := in.server.query(text)
	if err != nil {
		return nil, err
	}
	in.session.deferReports(r.Result) // keep the state change reports for the client, because the query may have begun a transaction
	in.session.absorb(&r.Result, nil)
	return r, nil
}

// Query returns the rows of a query. A server error is returned as a *wire.Error.
func (in *Inspection) Query(text string) ([][]string, error) {
	r, err := in.query(text)
	if err != nil {
		return nil, err
	}
	rows := make([][]string, len(r.Rows))
	for i, row := range r.Rows {
		rows[i] = make([]string, len(r.Columns))
		for j, field := range protocol.Fields(row) {
			if j < len(r.Columns) {
				rows[i][j] = string(field)
			}
		}
	}
	return rows, nil
}

// Inspect begins an inspection before the command.
func (c *Command) Inspect(conn Conn) Inspection {
	return Inspection{session: c.session, server: server{conn, c.session.caps}}
}

// Run is like Query, but returns the whole response, and does not follow the changes of state that it
// reports. It must not be the inspection's first call.
func (in *Inspection) Run(text string) (*protocol.Response, error) { return in.server.query(text) }

// Values evaluates SQL expressions in the client's session. If the server answers with an error,
// Values returns nil and no error. The caller then skips its check, and the client's own statement
// reports the problem.
func (in *Inspection) Values(expressions ...string) ([]string, error) {
	if err := in.save(); err != nil {
		return nil, UnlessRefused(err)
	}
	values, err := in.server.values(expressions...)
	if err != nil {
		return nil, UnlessRefused(err)
	}
	return values, nil
}

// TryPrepare prepares a statement and closes it again. It returns the server's error, if there is one, as
// the first result.
func (in *Inspection) TryPrepare(text string) (*wire.Error, error) {
	if err := in.save(); err != nil {
		return nil, err
	}
	r, err := in.server.do(append([]byte{wire.ComStmtPrepare}, text...))
	if rejection, ok := errors.AsType[*wire.Error](err); ok {
		return rejection, nil
	}
	if err != nil {
		return nil, err
	}
	return nil, in.server.closeStatement(r.Statement)
}

// UnlessRefused returns nil for an error of the server, and any other error unchanged.
func UnlessRefused(err error) error {
	if refused(err) {
		return nil
	}
	return err
}
