package binlogserver

import (
	"context"
	"errors"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// reached is how far a server has executed the log: behind it stands the first transaction that
// it lacks. Who copies its tables and reads on from there misses nothing, also at a server that
// is late.
type reached struct {
	executed *gtid.Set
	at       journal.Place
}

// reach finds where the session's server is.
func (s *Server) reach(ctx context.Context, x Session) (reached, error) {
	if s.o.SettleGTIDs != nil {
		if err := s.o.SettleGTIDs(ctx); err != nil {
			return reached{}, err
		}
	}
	_, rows, err := x.Query("SELECT @@GLOBAL.gtid_executed")
	if err != nil {
		return reached{}, err
	}
	if len(rows) != 1 || len(rows[0]) != 1 {
		return reached{}, errors.New("ask what the server has executed: unexpected answer")
	}
	r := reached{}
	if r.executed, err = gtid.ParseSet(string(rows[0][0])); err != nil {
		return r, err
	}
	from, err := s.o.Journal.ReadBehind(r.executed)
	if err != nil {
		return r, refusal(codeShow, stateGeneral, "Error when executing command SHOW BINARY LOG STATUS: %v; try again", err)
	}
	f := from.Files()
	r.at = journal.Place{File: f.Number, Pos: f.End}
	if err := from.Read(ctx, &r); err != nil && !errors.Is(err, errEnough) {
		return r, err
	}
	return r, nil
}

// File is called when another file begins. It counts with its first transaction.
func (r *reached) File(journal.Files) error { return nil }

// Transaction is called for each transaction.
func (r *reached) Transaction(t *entry.Txn, at journal.Place) (bool, error) {
	if !r.executed.Contains(t.GTID) {
		return false, errEnough
	}
	r.at = journal.Place{File: at.File, Pos: at.Pos + t.Size}
	return false, nil
}

// Events is not called: no events are wanted.
func (r *reached) Events([]byte) error { return nil }

// Committed is called behind each transaction.
func (r *reached) Committed(*entry.Txn) error { return nil }
