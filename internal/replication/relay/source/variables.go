package source

import (
	"cmp"
	"context"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// Variables controls the session variables of a replica's applier; see applier.Variables.
type Variables interface {
	// Use sets the given session variables for the replica's applier, and resets all other
	// variables to their global values. If any variable has to change, Use first waits until the
	// replica has applied the transactions in the GTID set executed. The argument statement is the
	// GTID of the transaction that needs the values.
	Use(ctx context.Context, executed, statement string, values map[string]string) error
	// Restart replaces the applier's threads, once the replica has applied the transactions in the
	// GTID set executed. The variables keep their values.
	Restart(ctx context.Context, executed string) error
	// Overridden reports whether the last call of Use has left any of the applier's variables
	// overridden.
	Overridden() bool
}

// prepareVariables gives the replica's applier the session variables that a transaction needs.
func (d *dump) prepareVariables(t *transaction) error { return d.setVariables(t.GTID, t.events) }

// setVariables gives the replica's applier the session variables that a transaction needs. The
// argument events holds the transaction's first events. If it is nil, the variables are reset to their
// global values.
func (d *dump) setVariables(id gtid.GTID, events []byte) error {
	variables := d.s.o.Variables
	if variables == nil {
		return nil
	}
	var values map[string]string
	if first, ok := queryevent.First(binlog.AfterGTID(events)); ok {
		values = queryevent.Variables(first)
	}
	if values == nil && !variables.Overridden() {
		return nil
	}
	failed, err := d.withHeartbeats(func(ctx context.Context, executed string) error {
		return variables.Use(ctx, executed, id.String(), values)
	})
	if err != nil {
		return err
	}
	return failed
}

// endPartialRevokes turns partial_revokes off on the replica at the same point in the log as on the
// master. The master records that point by logging a special statement; see
// rewrite.RecordsConversion. For any other transaction, endPartialRevokes does nothing.
func (d *dump) endPartialRevokes(t *transaction) error {
	if d.s.o.EndPartialRevokes == nil || !t.statement {
		return nil
	}
	if text, ok := queryevent.SQL(binlog.AfterGTID(t.events)); !ok || !rewrite.RecordsConversion(text) {
		return nil
	}
	failed, err := d.withHeartbeats(d.s.o.EndPartialRevokes)
	return cmp.Or(err, failed)
}

// ServerOptions controls the startup options of a replica's mysqld.
type ServerOptions interface {
	// NeedsRestart reports whether the replica's mysqld needs different startup options to apply
	// the transactions at the given log position.
	NeedsRestart(ctx context.Context, at journal.Point) (bool, error)
	// Change waits until the replica has executed the GTID set. It then requests a restart of the
	// replica's server, with the options that apply at the given log position. It blocks until the
	// server restarts or ctx ends.
	Change(ctx context.Context, executed string, at journal.Point) error
}

// changeOptions checks whether the given transactions need different mysqld startup options than
// the replica has. If so, it requests a restart of the replica's mysqld, and returns an error that
// ends the dump. It does nothing if the replica already has all of the transactions.
func (d *dump) changeOptions(txns []entry.Txn) error {
	options, at := d.s.o.Options, d.cursor.Point()
	if options == nil || !slices.ContainsFunc(txns, func(t entry.Txn) bool { return !d.sent.Contains(t.GTID) }) {
		return nil
	}
	if differ, err := options.NeedsRestart(d.ctx, at); err != nil || !differ {
		return err
	}
	failed, err := d.withHeartbeats(func(ctx context.Context, executed string) error { return options.Change(ctx, executed, at) })
	return cmp.Or(err, failed)
}
