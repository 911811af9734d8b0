// Package statement determines what a statement may do to its session beyond what the server's
// session trackers report, and which session values it may read.
//
// The analysis is conservative: it can report an effect that does not occur, but not miss one. Text
// that it cannot divide into tokens with certainty has all effects. What a statement reaches through
// routines, triggers and views is found by name; see package programs.
package statement

import (
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/sqltext"
)

// Effects is a set of things that a statement may do.
type Effects uint32

// The effects. Those that change state are set only where Statement has no exact description.
const (
	SetsUserVariables Effects = 1 << iota
	SetsSystemVariables
	SetsRole
	SetsInsertID // the value of LAST_INSERT_ID()
	SetsSavepoint
	TakesLocks
	CreatesTemporaryTables
	PreparesStatements

	// These read a value that an earlier command has left.
	ReadsInsertID
	ReadsFoundRows
	ReadsRowCount
	ReadsDiagnostics
	ReadsPrepared // a statement created by PREPARE

	ReadsData
	RunsDynamicSQL // or any other text that is not known

	// SetsReadPolicy marks an assignment that names ReadPolicyVariable.
	SetsReadPolicy
	// ReadsGTIDs marks a statement that may read the server's GTID set.
	ReadsGTIDs
	// WaitsForGTIDs marks a call of WAIT_FOR_EXECUTED_GTID_SET.
	WaitsForGTIDs

	// All are the effects of an unknown text.
	All = SetsReadPolicy - 1
)

// ReadPolicyVariable is the user variable with which a session requests fresh reads.
const ReadPolicyVariable = "phxsql_reads"

// Kind is the class of a statement.
type Kind uint8

// The classes of statements.
const (
	Other  Kind = iota // may commit implicitly
	Select             // also DO, TABLE and VALUES
	Insert             // also REPLACE and LOAD
	Update             // also DELETE, and WITH, which can begin either
	Show               // also EXPLAIN, USE and others that leave the transaction as it is
	Call
	Set
	SetRole
	Commit
	Rollback // not ROLLBACK TO
	XA
	Kill
	Prepare
	Execute
	Deallocate
	ShowWarnings // without LIMIT
	GetDiagnostics
	Diagnostics // any other statement that keeps the diagnostics area
	CreateTemporary
	DropTable
	RenameTable // also ALTER TABLE
	OpenHandler
	CloseHandler
	FlushWithLock
	LockTables
	UnlockTables
	Compound // an unknown number of unknown statements
)

// Statement describes one statement.
type Statement struct {
	Kind    Kind
	Effects Effects
	// Assigned lists the user variables that it may set, in lowercase and in order.
	Assigned []Assignment
	// Variables lists the system variables that a SET assigns in the session, in lowercase.
	Variables []string
	// Collation is the connection collation after a SET that changes it, because the trackers do not
	// report that of SET NAMES: a name, DefaultCollation, ReportedCollation or UnknownCollation.
	Collation string
	// Tables are those of CreateTemporary and DropTable.
	Tables []Table
	// Lock and Unlock name a user-level lock that is requested at most once, or certainly released.
	Lock, Unlock string
	UnlockAll    bool
	// Name is the prepared statement's name in Prepare, Execute and Deallocate, the name of a new
	// savepoint, or the argument of SetRole.
	Name string
	// Source is the text for Prepare, if it is a literal.
	Source Assignment
	// Joins is set for an UPDATE or DELETE that may name several tables.
	Joins bool
	// Tokens are those of a CREATE, ALTER or XA statement; for a stored program, up to its first semicolon.
	Tokens sqltext.Tokens
}

// The special values of Statement.Collation.
const (
	DefaultCollation  = "(default)"
	ReportedCollation = "(reported)"
	UnknownCollation  = "(unknown)"
)

// Assignment is an assignment to a user variable.
type Assignment struct {
	Name string
	// Kind is String or Number for a literal, Word for NULL, and End if the value is not known.
	Kind  sqltext.Kind
	Value string
}

// Table is a table name as written.
type Table struct{ Schema, Name string }

// Analysis describes a text, which can contain several statements.
type Analysis struct {
	Statements []Statement
	// Effects are those of all statements, without reads of values that the text itself has produced.
	Effects Effects
	// Names are the words and identifiers in the text.
	Names []Name
}

// Unknown describes a text that cannot be analyzed. It must not be changed.
var Unknown = &Analysis{Statements: []Statement{{Kind: Compound, Effects: All}}, Effects: All}

// Kind returns the class of the only statement, or Compound.
func (a *Analysis) Kind() Kind {
	if len(a.Statements) != 1 {
		return Compound
	}
	return a.Statements[0].Kind
}

// Has reports whether any statement is of one of the given classes.
func (a *Analysis) Has(kinds ...Kind) bool {
	for i := range a.Statements {
		if slices.Contains(kinds, a.Statements[i].Kind) {
			return true
		}
	}
	return false
}
