package relay

import (
	"context"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/paxos"
)

// variableColumns returns a table's generated columns that depend on the time zone. A replica must
// not use these columns to find the row that an event changes; see rowevent.ColumnOmitter. If an
// earlier transaction may have changed the table's definition, variableColumns first waits for the
// replica to apply that transaction.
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

// Settled reports whether the replica has no DDL or XA transaction left to apply. That requires
// that the whole log has been sent to the replica, and that the replica has executed all statements
// and XA transactions in it. The argument is the replica's executed GTID set.
func (s *Source) Settled(executed *gtid.Set) bool {
	sent := paxos.Instance(s.through.Load()) >= s.log.Chosen()
	defined := s.sentThroughDDL.Load()
	return sent && defined != nil && executed.ContainsSet(defined)
}
