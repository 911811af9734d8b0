package statement

import (
	"slices"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// TransactionUse says how a statement depends on the open transaction. It decides what the statement gets if that
// transaction was lost in a change of master.
type TransactionUse uint8

// The uses of a transaction.
const (
	// UsesSession is for a statement that neither reads a table nor ends the transaction, such as SAVEPOINT. One
	// server never reports a deadlock for it, so client libraries ignore or mistake that error.
	UsesSession TransactionUse = iota
	// ChecksSession is for a query without tables. Programs send one, or a ping, to check that they still hold a lock.
	ChecksSession
	// ReadsTables is for a query that locks no rows.
	ReadsTables
	// MayWriteTables is for a statement that is not known to belong to another class.
	MayWriteTables
	// WritesOrCommits is for a write, a locking read, COMMIT, and a statement that commits implicitly.
	WritesOrCommits
	// BeginsTransaction is for BEGIN, which also commits an open transaction.
	BeginsTransaction
	// RollsBackTransaction is for ROLLBACK, but not for ROLLBACK TO SAVEPOINT.
	RollsBackTransaction
)

// committingVerbs begin the statements of kind Other that certainly commit.
var committingVerbs = []string{"create", "alter", "drop", "rename", "truncate", "grant", "revoke", "analyze", "optimize", "repair", "flush"}

// TransactionUse classifies the statement, whose tokens are t. The parameter programs holds the effects of the stored
// programs that it may use. The parameter autocommits is true if autocommit is known to be enabled before the statement.
func (s *Statement) TransactionUse(t sqltext.Tokens, programs Effects, autocommits bool) TransactionUse {
	switch s.Kind {
	case Rollback:
		return RollsBackTransaction
	case Insert, Commit, CreateTemporary, DropTable, RenameTable, LockTables, FlushWithLock:
		return WritesOrCommits
	case ShowWarnings, Diagnostics, GetDiagnostics, Prepare, Deallocate, UnlockTables:
		return UsesSession
	case Call:
		return useOfCall(programs)
	case Set:
		if slices.Contains(s.Variables, "autocommit") && !autocommits && !OnlyDisablesAutocommit(t) {
			return WritesOrCommits
		}
		return useOfExpressions(t, programs)
	case Select, Update:
		use := useOfExpressions(t, programs)
		if use == UsesSession && s.Lock == nil && !isDriversQuestion(t) { // a refusal must not keep a named lock from being released
			return ChecksSession
		}
		return use
	case Kill:
		return useOfExpressions(t, programs)
	case Show:
		return useOfShow(t, programs)
	case Other:
		if s.Begins {
			return BeginsTransaction
		}
		if t.Is(0, committingVerbs...) {
			return WritesOrCommits
		}
	}
	return MayWriteTables
}

// useOfShow classifies a statement of the kind Show. Only a WHERE clause or an explained statement
// can read tables or call functions.
func useOfShow(t sqltext.Tokens, programs Effects) TransactionUse {
	if (t.Is(0, "show") && t.Find(0, "where") > 0) || (t.Is(0, "explain", "describe", "desc") && !DescribesTable(t)) {
		return min(useOfExpressions(t, programs), MayWriteTables)
	}
	return UsesSession
}

// useOfCall never returns ReadsTables, because a procedure that changes no data can still commit.
func useOfCall(programs Effects) TransactionUse {
	if programs&(MayWrite|RunsDynamicSQL) == MayWrite {
		return WritesOrCommits
	}
	return MayWriteTables
}

// useOfExpressions classifies a statement by the tables and the stored functions that it uses.
func useOfExpressions(t sqltext.Tokens, programs Effects) TransactionUse {
	s := syntax.Parse(t)
	access := AccessOf(s, Bindings{})
	tables, calls := len(access.Named) > 0, t.Find(0, "(") >= 0
	switch {
	case s.Unknown:
		return MayWriteTables
	case access.Locks:
		return WritesOrCommits
	case (tables || calls) && programs&MayWrite != 0:
		return MayWriteTables
	case tables, calls && programs&NeedsMaster != 0:
		return ReadsTables
	}
	return UsesSession
}

// Drivers ask for these values within another call of the application, and replace an error by one of their own. For
// example, Connector/J reads transaction_read_only before each write, so the application would never see error 1213.
var (
	driversVariables = []string{
		"transaction_read_only", "tx_read_only", "transaction_isolation", "tx_isolation", "auto_increment_increment", "identity", "last_insert_id",
	}
	driversFunctions = []string{"last_insert_id", "row_count", "found_rows"}
)

// isDriversQuestion reports whether each column of a query is one of driversVariables or driversFunctions.
func isDriversQuestion(t sqltext.Tokens) bool {
	isOther := func(column sqltext.Tokens) bool {
		name := 1
		if column.Is(1, "session", "local") && column.Is(2, ".") {
			name = 3
		}
		isVariable := column.Is(0, "@@") && column.Is(name, driversVariables...)
		isFunction := column.Is(0, driversFunctions...) && column.Match(1, "(", ")")
		return !isVariable && !isFunction
	}
	return t.Is(0, "select") && !slices.ContainsFunc(t[1:].Split(","), isOther)
}

// OnlyDisablesAutocommit reports whether each assignment to autocommit in a SET statement is a literal that disables it.
func OnlyDisablesAutocommit(t sqltext.Tokens) bool {
	for _, assignment := range t[1:].Split(",") {
		name := slices.IndexFunc(assignment, func(one sqltext.Token) bool { return one.Lower() == "autocommit" })
		if name < 0 {
			continue
		}
		value := assignment.From(name + 2)
		if len(value) != 1 || !slices.Contains([]string{"0", "off", "false"}, value[0].Lower()) {
			return false
		}
	}
	return true
}
