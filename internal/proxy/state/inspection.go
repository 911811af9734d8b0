package state

import (
	"cmp"
	"errors"
	"slices"
	"strconv"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// Inspection runs the proxy's own queries in a session, before a client's command, and then removes their traces:
//
//   - Each query changes FOUND_ROWS().
//   - A query that reads a table, also one of INFORMATION_SCHEMA, uses up the characteristics that SET TRANSACTION has
//     given to the next transaction. Without autocommit, it begins that transaction.
//
// Nothing can remove a snapshot from a transaction that the client has open.
type Inspection struct {
	session *Session
	server  server
	saved   *lastResult // the saved FOUND_ROWS(); nil before the first query
	// outside is set if the client has no open transaction, and all that a rollback would discard is known. The session's
	// state then ignores the responses, so that the loss of the server does not count as the loss of a transaction.
	outside bool
	began   bool // a query may have begun a transaction
	// conflict is the deadlock or lock wait timeout of a query. Either can roll back the client's transaction, so the
	// client's command must get that error.
	conflict error
}

// save records what Restore needs, unless it is already recorded. It must be called before each query.
func (in *Inspection) save() error {
	if in.saved != nil {
		return in.conflict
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
	tx := &in.session.tx
	known := tx.check() == nil && !tx.changed && !tx.savepoints.unknown && !tx.savepoints.called
	in.outside = known && !tx.active() && !tx.explicit()
	return nil
}

// Restore must be called after the last query. If it returns a *wire.Error, the command must be refused.
func (in *Inspection) Restore() error {
	if in.saved == nil {
		return nil
	}
	if err := in.restoreTransaction(); err != nil {
		return restoreFailed(err)
	}
	return cmp.Or(in.saved.restoreFoundRows(in.server), in.conflict)
}

func (in *Inspection) restoreTransaction() error {
	s := in.session
	if !in.outside {
		if in.conflict == nil {
			return nil
		}
		s.trackers.pending = true // an ERR packet does not say whether the transaction has ended
		return s.flush(in.server)
	}
	if !in.began {
		return in.server.exec(s.tx.statements()...)
	}
	savepoints := s.tx.savepoints
	if err := savepoints.capture(in.server); err != nil {
		return err
	}
	if err := in.server.exec(slices.Insert(s.tx.statements(), 0, rollback)...); err != nil {
		return err
	}
	return savepoints.restore(in.server)
}

// inspectedConn is the Conn for the queries that may read a table.
type inspectedConn Inspection

// Do implements Conn.
func (in *inspectedConn) Do(payload []byte) (*protocol.Response, error) {
	r, err := in.server.conn.Do(payload)
	switch {
	case err != nil:
	case r.Err == nil:
		in.began = in.began || r.Result.Status&wire.StatusInTransaction != 0
	default:
		in.began = in.began || !in.session.tx.autocommit()
		if r.Err.Code == wire.CodeDeadlock || r.Err.Code == wire.CodeLockWaitTimeout {
			in.conflict = r.Err
		}
	}
	return r, err
}

func (in *Inspection) inspected() server { return server{(*inspectedConn)(in), in.server.caps} }

func (in *Inspection) query(text string) (*protocol.Response, error) {
	if err := in.save(); err != nil {
		return nil, err
	}
	r, err := in.inspected().query(text)
	if err == nil && !in.outside {
		in.session.deferReports(r.Result) // the client must learn what the query has changed in its transaction
		in.session.absorb(&r.Result, nil)
	}
	return r, err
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
	values, err := in.inspected().values(expressions...)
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

// Rollback is the statement that ends a transaction which one of the proxy's own queries has begun.
const Rollback = rollback

// UnlessRefused returns nil for an error of the server, and any other error unchanged.
func UnlessRefused(err error) error {
	if refused(err) {
		return nil
	}
	return err
}
