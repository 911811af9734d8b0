package binlogserver

import (
	"context"
	"errors"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// executedPosition finds the binary log position just before the first transaction that a mysqld
// has not executed. A client can copy that mysqld's tables and then replicate from this position.
// The client misses no transaction, even if the mysqld lags.
type executedPosition struct {
	executed *gtid.Set
	at       journal.Position
}

// findExecutedPosition returns the binlog position that corresponds to the executed GTID set of the
// session's mysqld.
func (s *Server) findExecutedPosition(ctx context.Context, x Session) (executedPosition, error) {
	if s.o.AwaitCompleteGTIDSet != nil {
		if err := s.o.AwaitCompleteGTIDSet(ctx); err != nil {
			return executedPosition{}, err
		}
	}
	_, rows, err := x.Query("SELECT @@GLOBAL.gtid_executed")
	if err != nil {
		return executedPosition{}, err
	}
	if len(rows) != 1 || len(rows[0]) != 1 {
		return executedPosition{}, errors.New("query the executed GTID set: unexpected result")
	}
	r := executedPosition{}
	if r.executed, err = gtid.ParseSet(string(rows[0][0])); err != nil {
		return r, err
	}
	from, err := s.o.Journal.ReadAfter(r.executed)
	if err != nil {
		return r, refusal(wire.CodeCommandFailed, stateGeneral, "Error when executing command SHOW BINARY LOG STATUS: %v; try again", err)
	}
	f := from.Files()
	r.at = journal.Position{File: f.Number, Pos: f.End}
	if err := from.Read(ctx, &r); err != nil && !errors.Is(err, errStop) {
		return r, err
	}
	return r, nil
}

// File implements journal.Visitor. It is called when the scan reaches the next binary log file. If
// that file is empty, File moves the result (r.at) to the file's start. If the file has
// transactions, r.at moves only once the Transaction method finds that mysqld has executed the
// first of them.
func (r *executedPosition) File(f journal.Files) error {
	if f.End == f.Start() {
		r.at = journal.Position{File: f.Number, Pos: f.End}
	}
	return nil
}

// Transaction implements journal.Visitor.
func (r *executedPosition) Transaction(t *entry.Txn, at journal.Position) (bool, error) {
	if !r.executed.Contains(t.GTID) {
		return false, errStop
	}
	r.at = journal.Position{File: at.File, Pos: at.Pos + t.Size}
	return false, nil
}

// Events implements journal.Visitor. It is never called, because Transaction requests no events.
func (r *executedPosition) Events([]byte) error { return nil }

// Committed implements journal.Visitor.
func (r *executedPosition) Committed(*entry.Txn) error { return nil }
