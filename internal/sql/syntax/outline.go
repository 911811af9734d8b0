package syntax

import (
	"iter"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Kind is the class of a statement.
type Kind uint8

// The kinds of statements.
const (
	Other Kind = iota // a statement without a kind of its own, such as COMMIT, GRANT or FETCH
	Query             // SELECT, TABLE or VALUES
	Insert
	Replace
	Update
	Delete
	Load // LOAD DATA or LOAD XML
	Call
	Do
	Set
	Use
	Show       // also DESCRIBE with a table
	Explain    // the explained statement is the body
	Definition // a statement that package ddl reads; a stored program is the body

	// The remaining kinds occur only in stored programs.

	Block       // BEGIN ... END
	Conditional // IF or CASE
	Loop        // LOOP, WHILE or REPEAT
	Handler     // DECLARE ... HANDLER; the condition of its branch lists what it handles
	Declare     // declares variables, a condition or a cursor
	Return
	Jump // LEAVE or ITERATE
)

// Statement is the outline of a statement. Its lists cover its subqueries and conditions, but not
// the statements in its branches; see All.
type Statement struct {
	Kind Kind
	// Unknown is set if a part of the statement, or of a statement in its branches, could not be
	// read.
	Unknown bool
	// Ignore is set if a write has the modifier IGNORE.
	Ignore bool
	// Tokens is the whole statement, without its label and its final semicolon.
	Tokens sqltext.Tokens
	// With is the WITH clause that precedes the verb.
	With sqltext.Tokens

	// Tables has an element for each mention of a table, in the order of the text. It omits the
	// names of common table expressions, the aliases that a DELETE lists, and the objects of
	// privileges.
	Tables []Table
	// Calls lists the calls of procedures and of functions, including built-in ones.
	Calls []Routine
	// Blocks lists the query blocks in the order of the text. An UPDATE or a DELETE is a block too.
	Blocks []*QueryBlock
	// Main is the block of an UPDATE or a DELETE, or the first block of the statement's own query.
	Main *QueryBlock

	// Assignments holds the list of a SET statement, or the SET clause of a write.
	Assignments []Assignment
	// Columns is the content of an INSERT's column list, and Rows that of each row after VALUES.
	Columns sqltext.Tokens
	Rows    []sqltext.Tokens
	// Source is the query of an INSERT, a CREATE TABLE, a view or a cursor.
	Source sqltext.Tokens
	// OnDuplicate holds the clause ON DUPLICATE KEY UPDATE.
	OnDuplicate []Assignment

	// DDL is set for a Definition. Its indexes refer to Tokens.
	DDL *ddl.Statement
	// Label is the lowercase label of a Block or a Loop, or the one that a Jump names.
	Label string
	// Branches holds the nested statements. Only a Conditional can have more than one branch.
	Branches []Branch
}

// Branch is a sequence of nested statements.
type Branch struct {
	// Condition is empty for ELSE, and for a branch that is always entered. For the first branch of
	// a CASE statement, it begins with the compared value. For REPEAT, it is the condition of
	// UNTIL.
	Condition sqltext.Tokens
	Body      []*Statement
}

// Role is a set of the ways in which a statement uses a table.
type Role uint8

// The roles of a table. A table that a write only joins has the role Reads. A table that it changes
// does not have that role, although the statement may read its rows.
const (
	Reads Role = 1 << iota
	Inserts
	Updates
	Deletes
	Defines // DDL creates, alters, renames or drops the table, or one of its indexes or triggers
	Refers  // the statement names the table for another purpose, as REFERENCES and LOCK TABLES do

	// Changes has the roles that change rows.
	Changes = Inserts | Updates | Deletes
)

// Name is the name of a table or a routine.
type Name struct {
	Schema, Name string
	Tokens       sqltext.Tokens // as written
}

// Text returns the name as it is written, with its quotes, but without white space and comments.
func (n Name) Text() string {
	var text strings.Builder
	for _, t := range n.Tokens {
		text.WriteString(t.Text)
	}
	return text.String()
}

// Table is one mention of a table.
type Table struct {
	Name
	Role Role
	// Alias is empty if the table has none.
	Alias string
	// Hinted is set if index hints or a list of partitions follow the name.
	Hinted bool
	// Updated lists, in lowercase, the columns that the statement may assign in existing rows. In a
	// multiple-table UPDATE, a column without a qualifier counts for each table.
	Updated []string
	// Block is the query block that joins the table. It is nil for any other mention.
	Block *QueryBlock
}

// Routine is one call of a function or a procedure. A data type with a length, as in
// CONVERT(x, CHAR(5)), can look like a call.
type Routine struct {
	Name
	Procedure bool
	Windowed  bool           // OVER follows the arguments
	Arguments sqltext.Tokens // without the parentheses
	Block     *QueryBlock    // the innermost block that contains the call, or nil
}

// Assignment is one element of a SET list. Value is empty for an element without an equals sign,
// such as NAMES utf8mb4.
type Assignment struct{ Target, Value sqltext.Tokens }

// Column returns the lowercase name of the assigned column or variable.
func (a Assignment) Column() string { return strings.ToLower(a.Target.At(len(a.Target) - 1).Value()) }

// Qualifier returns the table or alias before the name of the column, or "".
func (a Assignment) Qualifier() string {
	if !a.Target.Is(len(a.Target)-2, ".") {
		return ""
	}
	return a.Target.At(len(a.Target) - 3).Value()
}

// Position is the clause of its parent, or of the statement, that contains a query block.
type Position uint8

// The positions of a query block.
const (
	Outermost    Position = iota
	InWith                // it defines a common table expression
	InList                // it is a subquery in a select list
	InFrom                // it is a derived table
	InExpression          // it is any other subquery
)

// QueryBlock is one SELECT, TABLE, VALUES, UPDATE or DELETE. Its clauses exclude their keywords.
// The clauses that follow a set operation or a parenthesized query belong to the last block of
// that.
type QueryBlock struct {
	// Parent is the enclosing block. It is nil if there is none, or if it begins later in the text.
	Parent   *QueryBlock
	Position Position
	// Tokens extends from the block's keyword to the end of its last clause.
	Tokens sqltext.Tokens
	// Verb begins with the block's keyword, which its modifiers follow.
	Verb sqltext.Tokens
	// From holds the joined tables, also for an UPDATE, and for a DELETE with USING.
	List, From, Where, Order, Limit, Into sqltext.Tokens
	// Joined is the number of tables in From, including derived tables and table functions.
	Joined int
	// Grouped is set if the block has GROUP BY or HAVING.
	Grouped bool
	// Locks holds each locking clause, such as FOR UPDATE OF t NOWAIT, with its keywords.
	Locks []sqltext.Tokens

	start int // the index of the keyword in the parser's tokens
}

// All returns the statement and all statements that are nested in it, in the order of the text.
func (s *Statement) All() iter.Seq[*Statement] {
	return func(yield func(*Statement) bool) { s.walk(yield) }
}

func (s *Statement) walk(yield func(*Statement) bool) bool {
	if !yield(s) {
		return false
	}
	for _, branch := range s.Branches {
		for _, nested := range branch.Body {
			if !nested.walk(yield) {
				return false
			}
		}
	}
	return true
}

// AllTables returns the mentions of tables that have one of the roles, including those in nested
// statements.
func (s *Statement) AllTables(roles Role) iter.Seq[Table] {
	return func(yield func(Table) bool) {
		for nested := range s.All() {
			for _, t := range nested.Tables {
				if t.Role&roles != 0 && !yield(t) {
					return
				}
			}
		}
	}
}

// AnyRole selects all mentions of tables.
const AnyRole = ^Role(0)

// AllCalls returns the calls of the statement, including those in nested statements.
func (s *Statement) AllCalls() iter.Seq[Routine] {
	return func(yield func(Routine) bool) {
		for nested := range s.All() {
			for _, c := range nested.Calls {
				if !yield(c) {
					return
				}
			}
		}
	}
}

// IsWrite reports whether the statement is an INSERT, REPLACE, UPDATE, DELETE or LOAD.
func (s *Statement) IsWrite() bool { return s.Kind >= Insert && s.Kind <= Load }

// Body returns the body of a stored program's definition, or the statement that EXPLAIN explains.
// It returns nil if there is none.
func (s *Statement) Body() *Statement {
	if (s.Kind != Definition && s.Kind != Explain) || len(s.Branches) == 0 {
		return nil
	}
	return s.Branches[0].Body[0]
}
