package state

import (
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// Since version 9.6, MySQL reports no error if a foreign key action deadlocks. It rolls the
// transaction back, but reports success for the statement and for a later COMMIT. Only the status
// flags reveal the rollback.

const firstSQLCascades = 90600

var (
	errCascadeDeadlock = wire.Error{
		Code: wire.CodeDeadlock, State: "40001",
		Message: "Deadlock found when trying to get lock; try restarting transaction (phxsql: in a foreign key action)",
	}
	// errEarlierDeadlock reports a deadlock in a multi-statement command whose remaining statements
	// the server went on to execute. It does not use the deadlock error code, because clients retry
	// after that code, and a retry could repeat statements that have committed.
	errEarlierDeadlock = wire.Error{
		Code: wire.CodeUnknown, State: "HY000",
		Message: "phxsql: a deadlock in a foreign key action rolled the transaction back, but the server executed the remaining statements of this text",
	}

	performanceSchema = statement.NameOf("performance_schema")
)

// reportRollback replaces the command's last result with an error if the server rolled back the
// transaction without reporting an error. It must be called for each result before Session.absorb.
func (c *Command) reportRollback(r *protocol.Result) {
	earlier := c.rolledBack
	c.rolledBack = earlier || c.endsTransaction(r)
	switch {
	case !c.rolledBack, r.Status&wire.StatusMoreResults != 0:
	case earlier:
		r.Failure = &errEarlierDeadlock
	default:
		r.Failure = &errCascadeDeadlock
	}
}

// endsTransaction reports whether result r reveals a silent rollback: the transaction has ended,
// although the current statement is of a kind that never commits.
func (c *Command) endsTransaction(r *protocol.Result) bool {
	s, kind := c.session, c.current()
	switch {
	case r.Status&wire.StatusInTransaction != 0, s.version < firstSQLCascades:
		return false
	case kind != statement.Select && kind != statement.Update && (kind != statement.Insert || r.ResultSet):
		// LOAD INDEX is classified as statement.Insert, but commits implicitly. Unlike a real
		// INSERT, it returns a result set.
		return false
	case s.tx.active() && !s.tx.mayHaveEnded && !s.tx.mayBeRolledBack:
		return true
	}
	// With autocommit off, a statement that changes rows begins a transaction. If no transaction is
	// open afterward, the server must have rolled it back. The exception is a change to a
	// nontransactional table, such as a table of the Performance Schema.
	return r.Status&wire.StatusAutocommit == 0 && kind != statement.Select && r.AffectedRows > 0 &&
		s.settings.schema != "performance_schema" && !slices.Contains(c.Analysis.Names, performanceSchema)
}

// keepsTransaction reports whether an error is certain to roll back only the failed statement, not
// the whole transaction. This holds for invalid SQL, constraint violations and SIGNAL.
func keepsTransaction(code uint16) bool {
	return slices.Contains([]uint16{
		wire.CodeNullNotAllowed, wire.CodeUnknownColumn, wire.CodeDuplicateEntry, wire.CodeSyntax, wire.CodeNoSuchTable,
		wire.CodeOutOfRange, wire.CodeDataTooLong, wire.CodeRowIsReferenced, wire.CodeNoReferencedRow, wire.CodeSignal,
		wire.CodeCheckViolated,
	}, code)
}
