package state

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// transaction is the transaction state of a session.
type transaction struct {
	status uint16
	// characteristics holds the SQL statements that recreate the characteristics of the current or
	// the next transaction, for example "SET TRANSACTION READ ONLY;". The server reports them
	// through session_track_transaction_info.
	characteristics string
	savepoints      savepoints
	work            work
	// These fields record what a failed statement may have done to the transaction. The proxy
	// cannot be sure, because an ERR packet has no status flags.
	mayHaveBegun, mayHaveEnded, mayBeRolledBack bool
	// These fields follow a transaction that was lost with its server; see lost_transaction.go. A session can lose
	// another transaction after it has been told of the first.
	lossPending bool
	told        lossReport
	lostNoLock  bool // the lost transaction is known to have held no row lock
	// moved is set if a replay has given the transaction a snapshot with further commits; see replay_snapshot.go.
	moved *movedSnapshot
	// redefined is set if the session variable transaction_isolation or transaction_read_only has
	// changed during the open transaction. The open transaction keeps the former values.
	redefined bool
	// changed is true if the transaction characteristics may have changed without a report from the
	// server, because the client had overridden the proxy's session_track_* settings. The flag
	// untracked is true if the proxy does not know the characteristics. It stays true until a
	// transaction ends.
	changed, untracked bool
	// rechecked holds the effects of programs that Recheck has ruled out during the transaction. A replay would repeat them.
	rechecked statement.Effects
}

// rollback ends a transaction, whatever completion_type says.
const rollback = "ROLLBACK AND NO CHAIN NO RELEASE"

func (t *transaction) active() bool     { return t.status&wire.StatusInTransaction != 0 }
func (t *transaction) autocommit() bool { return t.status&wire.StatusAutocommit != 0 }
func (t *transaction) open() bool       { return t.active() || t.mayHaveBegun || t.savepoints.mayBeLost() }

// pinned reports whether the session must stay on its server, because it may have an open
// transaction. A transaction that is empty, or consists only of savepoints with known names, does not count,
// because a migration can recreate it.
func (t *transaction) pinned() bool {
	return (t.active() && !t.empty()) || t.mayHaveBegun || t.savepoints.unknown
}

func isCharacteristic(variable string) bool {
	return variable == "transaction_isolation" || variable == "transaction_read_only"
}

func (t *transaction) reported(status uint16) {
	if t.active() && status&wire.StatusInTransaction == 0 {
		t.characteristics = ""
		t.untracked = false
		t.redefined = false
		t.savepoints = savepoints{}
	}
	t.status = status
	if !t.active() {
		t.rechecked = 0
		t.moved = nil
	}
	t.mayHaveBegun = t.mayHaveBegun && t.lossPending // the current server cannot remove a doubt about the previous one
	t.mayHaveEnded = false
	t.mayBeRolledBack = false
	switch {
	case t.active():
		t.savepoints = savepoints{names: t.savepoints.names}
	case t.autocommit():
		t.savepoints = savepoints{}
	}
}

// apply records how a statement affects the transaction. The status flags of its result must
// already be recorded.
func (t *transaction) apply(s *statement.Statement, result outcome) {
	if t.told == lossSettled && result == succeeded && (s.Kind == statement.Insert || s.Kind == statement.Update) {
		t.told = noLoss
	}
	switch {
	case result == succeeded && (s.Kind == statement.Commit || s.Kind == statement.Rollback || s.Begins):
		t.savepoints = savepoints{}
		t.moved = nil
		t.settleLoss()
	case t.told == lossSettled && result == failed && s.Kind == statement.Show && s.Name != "":
		t.told = lossReported
	case t.active():
		if result == succeeded {
			t.savepoints.follow(s)
		}
	case t.autocommit():
	case s.Effects&statement.SetsSavepoint != 0 && s.Kind == statement.Show && result != uncertain:
		if result == succeeded {
			t.savepoints.add(s.Name)
		}
	case s.Effects&statement.SetsSavepoint != 0:
		t.savepoints.unknown = true
	case s.Kind == statement.Call:
		t.savepoints.called = true
	}
}

// mayHaveSavepoint marks the savepoints as unknown if a stored program with the given effects may
// have set a savepoint.
func (t *transaction) mayHaveSavepoint(effects statement.Effects) {
	p := &t.savepoints
	p.unknown = p.unknown || (p.called && effects&statement.SetsSavepoint != 0)
	if t.work == calledOnly && effects&(statement.SetsSavepoint|statement.SetsSystemVariables) != 0 { // it may also have disabled the tracker
		t.work = someWork
	}
}

// dependsOnPrograms reports whether mayHaveSavepoint can change anything.
func (t *transaction) dependsOnPrograms() bool { return t.savepoints.called || t.work == calledOnly }

// failed records how a command that ended with an error may have affected the transaction.
func (t *transaction) failed(c *Command, code uint16) {
	t.work = someWork
	a := c.Analysis
	if p := c.prepared; a.Kind() == statement.Execute && p != nil && p.analysis.Has(statement.Select, statement.Insert, statement.Update) {
		a = p.analysis
	}
	programs := a.Has(statement.Call, statement.Execute, statement.Compound)
	t.mayBeRolledBack = t.mayBeRolledBack || !keepsTransaction(code)
	switch {
	case len(a.Statements) == 0, code == wire.CodeSyntax && !programs:
	case !t.active():
		t.mayHaveBegun = t.mayHaveBegun || !t.autocommit() || programs
		t.mayHaveEnded = t.mayHaveEnded || (t.savepoints.mayBeLost() && programs)
	case code == wire.CodeDeadlock && !programs:
		t.status &^= wire.StatusInTransaction | wire.StatusReadOnlyTransaction
		t.savepoints.names = nil
		t.mayHaveBegun = true // the transaction may still be open, because SIGNAL can raise the deadlock error code without any rollback
	default:
		t.mayHaveEnded = t.mayHaveEnded || programs ||
			a.Has(statement.Other, statement.Commit, statement.XA, statement.DropTable, statement.RenameTable, statement.FlushWithLock, statement.LockTables)
	}
}

func (t *transaction) check() error {
	switch {
	case strings.Contains(t.characteristics, "XA START"):
		return &Obstacle{Transaction, "it had an XA transaction"}
	case t.untracked:
		return &Obstacle{UnknownState, changedTrackers}
	case t.mayHaveEnded:
		return &Obstacle{UnknownState, "its last statement failed, and may have committed the transaction before that"}
	}
	return nil
}

func (t *transaction) statements() []string {
	return strings.FieldsFunc(t.characteristics, func(r rune) bool { return r == ';' })
}

// retrack restores the characteristics of the next transaction after the client has temporarily
// disabled the server's transaction tracker. If the characteristics may have changed in the
// meantime, or a transaction is open, retrack marks them as unknown instead.
func (t *transaction) retrack(server server, before transaction) error {
	if t.untracked = t.untracked || t.changed || t.active(); t.untracked {
		return nil
	}
	t.characteristics = before.characteristics
	return server.exec(t.statements()...)
}

// restore sets the characteristics of the next transaction on a new server. If an open transaction
// was lost, restore opens an empty transaction as a placeholder. One that a statement has begun is left to its replay.
func (t *transaction) restore(server server, replays bool) error {
	t.lossPending = t.lossPending || (t.open() && !t.empty())
	t.lostNoLock = t.lostNoLock && t.lossPending
	t.moved = nil
	statements := t.statements()
	if t.active() && t.redefined { // the session's default may differ from the access mode of its transaction
		statements = slices.Insert(statements, 0, t.accessMode())
	}
	if t.active() && !t.explicit() && !replays {
		statements = append(statements, "START TRANSACTION")
	}
	if err := server.exec(statements...); err != nil || replays {
		return err
	}
	return t.savepoints.restore(server)
}

// accessMode returns the statement that gives the next transaction the access mode of the open one.
func (t *transaction) accessMode() string {
	if t.status&wire.StatusReadOnlyTransaction != 0 {
		return "SET TRANSACTION READ ONLY"
	}
	return "SET TRANSACTION READ WRITE"
}

// inTransaction has the status flags that describe an open transaction.
const inTransaction = wire.StatusInTransaction | wire.StatusReadOnlyTransaction

func (t *transaction) explicit() bool {
	return strings.Contains(t.characteristics, "START TRANSACTION")
}

// CommittedImplicitly records that the open transaction has committed, although the server was lost before it responded.
func (s *Session) CommittedImplicitly() { s.tx = transaction{status: s.Status() &^ inTransaction} }

// HasLiveTransaction reports whether a transaction may be open that has not been given up.
func (s *Session) HasLiveTransaction() bool { return s.tx.open() && !s.tx.lossPending }

// LeavesTransactionInDoubt reports whether the command has failed, and may have begun or ended a transaction before
// that. Session.Refresh removes the doubt.
func (c *Command) LeavesTransactionInDoubt() bool {
	if c.session == nil {
		return false
	}
	t := &c.session.tx
	return t.mayHaveEnded || (t.mayHaveBegun && t.autocommit())
}
