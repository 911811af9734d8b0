package state

import (
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// A transaction that was lost with its server must look like the victim of a deadlock. One server reports a deadlock only
// for a statement that locks rows or commits, and client libraries rely on that. For example, Spring ignores an error of
// RELEASE SAVEPOINT, and would then commit the rest of the transaction. The loss therefore has three stages:
//
//   - While it is pending, an empty transaction with the same characteristics and savepoints takes the place of the
//     lost one. Statements that use only the session run in it. Programs use a row lock as a mutex, and check it with a
//     ping or a query without tables. So these get error 1213 each time, unless the transaction held no lock.
//   - It is reported when any other statement has got error 1213, unless one server could have given that error too. A
//     plain read is an example: it must not run, because it would miss the transaction's writes. The client may not have
//     understood that the transaction has ended, so its next write or COMMIT gets the error once more.
//   - It is settled when a write or COMMIT has got the error, when the client rolls back, or when the client begins
//     another transaction after the report.
//
// An application can also catch the error of a write in a nested block, fail to roll back to the block's savepoint, and
// go on. A single server then commits the rest of the transaction too. A change of master must not make that common, so such a
// failure shows that the loss was only reported.

// lossReport says what a client has been told about its last lost transaction.
type lossReport uint8

const (
	noLoss lossReport = iota // there is none, or the client has since written or ended a transaction
	lossReported
	lossSettled
)

// RolledBack is the error for a transaction that was lost with its server. It uses the deadlock
// error code, so that application frameworks retry the transaction.
var RolledBack = wire.Error{
	Code: wire.CodeDeadlock, State: "40001",
	Message: "Deadlock found when trying to get lock; try restarting transaction (phxsql: the master has changed; it was rolled back)",
}

// HasUnsettledLoss reports whether the loss of a transaction can still cause the refusal of a command.
func (s *Session) HasUnsettledLoss() bool { return s.tx.lossPending || s.tx.told == lossReported }

// errLostLock is the error for a check of a lost transaction's locks. Unlike RolledBack, it leaves the loss pending.
var errLostLock = wire.Error{
	Code: wire.CodeDeadlock, State: "40001",
	Message: "Deadlock found when trying to get lock; try restarting transaction (phxsql: the master has changed; it was rolled back; send ROLLBACK)",
}

// refusalForLoss returns the error that the command must get for a lost transaction, or nil.
func (c *Command) refusalForLoss(programs Programs) *wire.Error {
	tx := &c.session.tx
	if !c.session.HasUnsettledLoss() {
		return nil
	}
	switch c.transactionUse(programs) {
	case statement.UsesSession, statement.RollsBackTransaction:
		return nil
	case statement.ChecksSession:
		return &errLostLock
	case statement.ReadsTables, statement.BeginsTransaction:
		if !tx.lossPending {
			return nil
		}
	}
	return &RolledBack
}

// hidesLostLock reports whether the client may believe that it holds a row lock that it has lost. A transaction that only
// a failed statement may have begun does not count.
func (t *transaction) hidesLostLock() bool { return t.lossPending && t.active() && !t.lostNoLock }

// settlesLoss reports whether the client can be expected to repeat its whole transaction if this command gets the error
// RolledBack. A statement that only may write settles a loss that has already been reported, because a client that
// repeats it without ROLLBACK would otherwise never succeed.
func (c *Command) settlesLoss(programs Programs) bool {
	switch c.transactionUse(programs) {
	case statement.WritesOrCommits, statement.BeginsTransaction, statement.RollsBackTransaction:
		return true
	case statement.MayWriteTables:
		return c.session.tx.told == lossReported
	}
	return false
}

// transactionUse classifies the command. Of several statements, the first one decides that could not run in the
// current stage of the loss, but a check only if there is no other.
func (c *Command) transactionUse(programs Programs) statement.TransactionUse {
	tx, code := &c.session.tx, c.Code()
	if code == wire.ComPing && tx.hidesLostLock() {
		return statement.ChecksSession
	}
	if (code != wire.ComQuery && code != wire.ComStmtExecute) || len(c.Analysis.Statements) == 0 {
		return statement.UsesSession
	}
	statements, text, mode := c.executedStatements()
	script := rewrite.ScriptOf(text, mode)
	if len(script.Statements) != len(statements) {
		return statement.MayWriteTables
	}
	effects := c.effectsOfPrograms(programs)
	combined := statement.UsesSession
	for i := range statements {
		switch use := statements[i].TransactionUse(script.Statements[i].Tokens(), effects, tx.autocommit() && i == 0); {
		case use == statement.UsesSession, use == statement.ChecksSession && !tx.hidesLostLock():
		case use == statement.ChecksSession, use == statement.ReadsTables && tx.told == lossReported && !tx.lossPending:
			combined = use
		case use == statement.RollsBackTransaction && tx.redefined && i+1 < len(statements): // see transaction.settleLoss
			return statement.MayWriteTables
		default:
			return use
		}
	}
	return combined
}

// executedStatements returns the statements of the command with their text. For EXECUTE, it returns those of the prepared
// statement, if their text is known.
func (c *Command) executedStatements() ([]statement.Statement, string, sqltext.Mode) {
	if p := c.prepared; c.Analysis.Kind() == statement.Execute && p != nil && p.text != "" && p.settings != nil {
		return p.analysis.Statements, p.text, p.settings.mode
	}
	return c.Analysis.Statements, c.Text, c.Mode
}

// effectsOfPrograms is like Indirect, but includes whether the programs write. It waits if the catalog is being read.
func (c *Command) effectsOfPrograms(programs Programs) statement.Effects {
	names := append(statement.WritesOf(c.Executed(), c.Mode).Names, c.Analysis.Names...)
	effects, complete := programs.Effects(names)
	if !complete {
		c.AwaitIndirect(programs)
		effects, complete = programs.Effects(names)
	}
	if !complete {
		return statement.All | statement.MayWrite | statement.NeedsMaster
	}
	return effects
}

// settleLoss follows a successful COMMIT, ROLLBACK or BEGIN. With ROLLBACK AND CHAIN, the next transaction must inherit the
// characteristics of the lost one. If the placeholder may have other characteristics, that transaction is lost too.
func (t *transaction) settleLoss() {
	t.lossPending = t.lossPending && t.redefined && t.active()
	t.lostNoLock = t.lossPending
	t.mayHaveBegun = false
	t.told = noLoss
}

// showLoss returns the status flags for the client. They show a transaction if a failed statement may have begun one, which was then lost. There is no
// placeholder for it, and a driver that follows the status flags would omit the COMMIT that must fail.
func (t *transaction) showLoss(status uint16) uint16 {
	if t.lossPending && t.mayHaveBegun {
		return status | wire.StatusInTransaction
	}
	return status
}
