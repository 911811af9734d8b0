// Package statement determines which session values a statement may read, and how it may change its
// session in ways that the server's session trackers do not report.
//
// The analysis is conservative: it may report an effect that does not occur, but never misses an
// effect. Text that cannot be tokenized with certainty is assumed to have all effects. The effects
// of routines, triggers and views are found through their names; see package programs.
package statement

import (
	"slices"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Effects is a set of things that a statement may do.
type Effects uint64

// These are the possible effects. A change of session state is reported as an effect only if the
// other fields of Statement cannot describe the change exactly. For example, SET @a = 1 is
// described by Statement.Assigned, and does not have the effect SetsUserVariables.
const (
	SetsUserVariables Effects = 1 << iota
	SetsSystemVariables
	SetsRole
	SetsInsertID // sets the value of LAST_INSERT_ID()
	SetsSavepoint
	TakesLocks // or releases named locks
	CreatesTemporaryTables
	PreparesStatements

	// These effects read a value that an earlier command has set.
	ReadsInsertID
	ReadsFoundRows
	ReadsRowCount
	ReadsDiagnostics
	ReadsPrepared // uses a statement that was created by PREPARE
	TestsNull     // may compare a column with IS NULL, which reads LAST_INSERT_ID() if sql_auto_is_null is on

	ReadsData
	RunsDynamicSQL // runs dynamic SQL, or any other text that is unknown

	// SetsReadPolicy marks a statement that assigns the user variable ReadPolicyVariable.
	SetsReadPolicy
	// ReadsGTIDs marks a statement that may read the server's GTID set.
	ReadsGTIDs
	// WaitsForGTIDs marks a call of WAIT_FOR_EXECUTED_GTID_SET.
	WaitsForGTIDs
	// MayWrite marks a text that may do something that a read-only server refuses. EnablesWrites
	// marks one that may make transactions writable. Analyze never reports these two effects. They
	// come from WritesOf, and from the stored programs that Writes.Names refers to.
	MayWrite
	EnablesWrites
	// Kills marks a stored program that contains a KILL statement. QuotesKill marks a stored
	// program that has a string literal beginning with KILL. The program could run that string as
	// dynamic SQL.
	Kills
	QuotesKill
	// NeedsMaster marks a stored program that keeps a query from running on a follower: any stored
	// function, and a view whose query is not portable (see Read). HidesTables marks every view,
	// because a query's text does not name the tables that it reads through a view. Analyze never
	// reports these two effects. They come from the stored programs that Read.Names refers to.
	NeedsMaster
	HidesTables
	// SelectsSchema marks every stored routine and trigger: the server selects a program's schema to load or run
	// it. CrossesSchemas marks a program or view that uses such a program of another schema. Analyze never reports
	// these two effects.
	SelectsSchema
	CrossesSchemas
	// These effects restrict the repetition of a statement on another connection, in increasing order; see
	// Repetition. Varies means that its results can differ although the data is equal. Even EXPLAIN can call
	// functions, so a statement with MustNotExplain may only be prepared. Analyze never reports these effects.
	Varies
	MustNotRun
	MustNotExplain
	// TriggersOnInsert marks a trigger for INSERT, which can consume or replace a generated ID. Analyze never reports it.
	TriggersOnInsert
	// These effects describe stored programs further, and Analyze never reports them either.
	ReadsUserVariables   // see Program.Inputs
	SetsAnyVariable      // Program.Assigned is not complete
	KeepsTemporaryTables // a temporary table can remain although the call succeeds
	HandlesErrors        // a handler can end or skip a part of the program

	// ChangesSession is the set of effects that change session state.
	ChangesSession = ReadsInsertID - 1
	// All is the set of effects that an unknown text is assumed to have.
	All = SetsReadPolicy - 1
)

// ReadPolicyVariable is the user variable with which a session requests fresh reads.
const ReadPolicyVariable = "phxsql_reads"

// Kind is the class of a statement.
type Kind uint8

// The classes of statements.
const (
	Other  Kind = iota // any other statement; it may commit implicitly
	Select             // SELECT, DO, TABLE and VALUES
	Insert             // INSERT, REPLACE and LOAD
	Update             // UPDATE and DELETE; also a statement that begins with WITH, because it can be an UPDATE or a DELETE
	Show               // SHOW, EXPLAIN, USE and other statements that never commit, such as SAVEPOINT
	Call
	Set
	SetRole
	Commit
	Rollback // ROLLBACK, but not ROLLBACK TO SAVEPOINT
	XA
	Kill
	Prepare
	Execute
	Deallocate
	ShowWarnings // SHOW WARNINGS without LIMIT
	GetDiagnostics
	Diagnostics // any other statement that keeps the diagnostics area
	CreateTemporary
	DropTable
	RenameTable // RENAME TABLE, or an ALTER TABLE that may rename a table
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
	// Assigned lists the user variables that the statement may set, in order, with lowercase names.
	Assigned []Assignment
	// Variables lists the system variables that a SET assigns in the session, in lowercase.
	Variables []string
	// Settings lists the assignments of a SET that a repetition of later statements needs.
	Settings []Setting
	// Collation is the connection collation after a SET statement that changes it. It is needed
	// because the session trackers do not report the collation of SET NAMES. The value is a
	// collation name, DefaultCollation, ReportedCollation or UnknownCollation.
	Collation string
	// Tables lists the tables that a CreateTemporary or DropTable statement names.
	Tables []Table
	// Lock describes the use of named locks, unless there is none or the statement has the effect TakesLocks.
	Lock *LockCall
	// Name depends on Kind. For Prepare, Execute and Deallocate, it is the prepared statement's
	// name. For SetRole, it is the argument of SET ROLE. For SAVEPOINT, RELEASE SAVEPOINT and
	// ROLLBACK TO, it is the savepoint's name in lowercase, or empty if that is not ASCII.
	Name string
	// Schema is the schema that a USE statement selects.
	Schema string
	// Source is the SQL text that a PREPARE statement prepares, if that text is a literal.
	Source Assignment
	// Begins is set for BEGIN and START TRANSACTION.
	Begins bool
	// Releases is set for RELEASE SAVEPOINT.
	Releases bool
	// Loads is set for LOAD DATA and LOAD XML, whose responses do not show a generated ID.
	Loads bool
	// Joins is set for an UPDATE or DELETE that may name several tables.
	Joins bool
	// LocksInstance and UnlocksInstance are set for the statements that acquire and release the backup lock.
	LocksInstance, UnlocksInstance bool
	// LocksGlobally is set for FLUSH TABLES WITH READ LOCK without a list of tables. BEGIN does not release that lock.
	LocksGlobally bool
	// Tokens holds the tokens of a CREATE, ALTER, RENAME, GRANT, REVOKE or XA statement. For a
	// stored program, they end at the first semicolon.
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
	// Kind is the token kind of the assigned value: sqltext.String or sqltext.Number for a literal,
	// sqltext.Word for NULL, and sqltext.End if the value is not known.
	Kind  sqltext.Kind
	Value string
	// Variable is the lowercase name of a system variable, if the assigned value is just @@name or @@SESSION.name.
	Variable string
}

// Table is a table name as written.
type Table struct{ Schema, Name string }

// Analysis describes a text, which can contain several statements.
type Analysis struct {
	Statements []Statement
	// Effects combines the effects of all statements. It omits the read of a value, such as
	// ROW_COUNT(), if an earlier statement of the same text sets that value.
	Effects Effects
	// Names are the words and identifiers in the text, followed by pseudo-names for the triggers that it may fire.
	Names []Name
}

// Unknown describes a text that cannot be analyzed. It must not be changed.
var Unknown = &Analysis{Statements: []Statement{{Kind: Compound, Effects: All}}, Effects: All}

// Kind returns the kind of the statement if the text has exactly one statement, and Compound
// otherwise.
func (a *Analysis) Kind() Kind {
	if len(a.Statements) != 1 {
		return Compound
	}
	return a.Statements[0].Kind
}

// Has reports whether any statement has one of the given kinds.
func (a *Analysis) Has(kinds ...Kind) bool {
	for i := range a.Statements {
		if slices.Contains(kinds, a.Statements[i].Kind) {
			return true
		}
	}
	return false
}
