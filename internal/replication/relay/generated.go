package relay

import (
	"context"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/paxos"
)

// variableColumns returns a table's generated columns that depend on the time zone. A replica must
// not use these columns to find the row that a row event changes; see rowevent.ColumnOmitter. The
// table definition is read from the replica, and must be current. variableColumns therefore first
// waits until the replica has applied all DDL that was sent to it.
func (d *dump) variableColumns(t *rowevent.Table) (columns []string, err error) {
	if d.s.o.VariableColumns == nil {
		return nil, nil
	}
	failed, err := d.withHeartbeats(func(ctx context.Context, _ string) (err error) {
		columns, err = d.s.o.VariableColumns(ctx, d.sentThroughDDL.String(), table.Name{Schema: t.Schema, Name: t.Name})
		return err
	})
	if err != nil {
		return nil, err
	}
	return columns, failed
}

// Settled reports whether the replica has no DDL or XA transaction left to apply, given its
// gtid_executed. The result is true if the whole log has been sent to the replica, and the replica
// has executed all DDL and XA transactions in the log.
func (s *Source) Settled(executed *gtid.Set) bool {
	sent := paxos.Instance(s.through.Load()) >= s.log.Chosen()
	defined := s.sentThroughDDL.Load()
	return sent && defined != nil && executed.ContainsSet(defined)
}
