package ddl

import (
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Op is the operation of a clause of ALTER TABLE.
type Op uint8

// The operations.
const (
	// Other is a list of table options, or any clause that is not listed here.
	Other Op = iota

	AddColumn
	AlterColumn  // changes a column's default value or visibility
	ModifyColumn // MODIFY or CHANGE
	RenameColumn
	DropColumn

	AddIndex       // INDEX or KEY
	AddSearchIndex // FULLTEXT or SPATIAL
	AddUniqueKey
	AddPrimaryKey
	AddForeignKey
	AddCheck
	AlterKey // renames an index, or changes index visibility or constraint enforcement
	DropIndex
	DropPrimaryKey // also DROP INDEX `PRIMARY`
	DropForeignKey
	DropCheck
	DropConstraint // DROP CONSTRAINT, for a constraint of any type

	RenameTable
	ExchangePartition
	ClearPartition      // DROP or TRUNCATE
	ReorganizePartition // also ADD, COALESCE and REBUILD
	MaintainPartition   // ANALYZE, CHECK, OPTIMIZE or REPAIR
	TransferTablespace  // DISCARD or IMPORT

	Algorithm
	Lock
)

// Clause is one clause of ALTER TABLE. The names in it are in the statement's character set.
type Clause struct {
	Op Op
	// Name is the column that the clause operates on, or the index or constraint that it drops. For
	// Algorithm and Lock clauses, it is the option's value in lowercase.
	Name string
	// NewName is the column's name after ModifyColumn and RenameColumn.
	NewName string
	// Tokens holds all tokens of the clause. It is never empty.
	Tokens sqltext.Tokens
	// Definition holds the tokens that define the added or modified column or key. A column
	// definition begins with the column's name. A key definition lists the key parts in its first
	// parentheses.
	Definition sqltext.Tokens
}

// Clauses splits the tokens after the table name of an ALTER TABLE into clauses. An ADD with a list
// of definitions yields one clause for each definition.
func Clauses(s sqltext.Tokens) (clauses []Clause) {
	if end := s.Find(0, ";"); end >= 0 {
		s = s[:end]
	}
	at := 0
	for _, part := range s.Split(",") {
		if op := partitionOp(part); op != Other { // a partition clause comes last; its commas separate partitions
			return append(clauses, Clause{Op: op, Tokens: s[at:]})
		}
		at += len(part) + 1
		switch added := part.From(part.Skip(1, "column")); {
		case len(part) == 0:
		case part.Is(0, "add") && added.Is(0, "("):
			clauses = append(clauses, definitions(added)...)
		case part.Is(0, "add"):
			clauses = append(clauses, definition(part, added))
		default:
			clauses = append(clauses, clause(part))
		}
	}
	return clauses
}

// partitionOp returns the operation of a clause on partitions or on a tablespace, and Other for any
// other clause.
func partitionOp(s sqltext.Tokens) Op {
	switch {
	case s.Is(0, "discard", "import") && s.Is(1, "partition", "tablespace"):
		return TransferTablespace
	case !s.Is(1, "partition") || s.Is(2, "by"):
	case s.Is(0, "exchange"):
		return ExchangePartition
	case s.Is(0, "drop", "truncate"):
		return ClearPartition
	case s.Is(0, "add", "coalesce", "rebuild", "reorganize"):
		return ReorganizePartition
	case s.Is(0, "analyze", "check", "optimize", "repair"):
		return MaintainPartition
	}
	return Other
}

// definitions reads a parenthesized list of columns and keys.
func definitions(s sqltext.Tokens) (clauses []Clause) {
	if end := s.Find(1, ")"); end >= 0 {
		s = s[:end]
	}
	for _, part := range s.From(1).Split(",") {
		if len(part) > 0 {
			clauses = append(clauses, definition(part, part))
		}
	}
	return clauses
}

// definition describes a clause that adds a column or a key.
func definition(whole, s sqltext.Tokens) Clause {
	if s.Is(0, "constraint") {
		if s = s[1:]; keyOp(s) == Other { // skip the constraint's name, which is optional
			s = s.From(1)
		}
		return Clause{Op: keyOp(s), Tokens: whole, Definition: s}
	}
	if op := keyOp(s); op != Other {
		return Clause{Op: op, Tokens: whole, Definition: s}
	}
	return Clause{Op: AddColumn, Name: s.At(0).Value(), Tokens: whole, Definition: s}
}

// keyOp returns the operation, such as AddIndex, that adds the index or constraint defined at the
// start of s. It returns Other if s does not start with an index or constraint definition.
func keyOp(s sqltext.Tokens) Op {
	switch {
	case s.Is(0, "index", "key"):
		return AddIndex
	case s.Is(0, "fulltext", "spatial"):
		return AddSearchIndex
	case s.Is(0, "unique"):
		return AddUniqueKey
	case s.Is(0, "primary"):
		return AddPrimaryKey
	case s.Is(0, "foreign"):
		return AddForeignKey
	case s.Is(0, "check"):
		return AddCheck
	}
	return Other
}

// clause parses an ALTER TABLE clause other than ADD and the partition clauses.
func clause(s sqltext.Tokens) Clause {
	c, column := Clause{Tokens: s}, s.Skip(1, "column")
	name := s.At(column).Value()
	switch {
	case s.Is(0, "drop"):
		return drop(s)
	case s.Is(0, "alter", "rename") && s.Is(1, "index", "key", "check", "constraint"):
		c.Op = AlterKey
	case s.Is(0, "alter"):
		c.Op, c.Name = AlterColumn, name
	case s.Is(0, "modify"):
		c.Op = ModifyColumn
		c.Name = name
		c.NewName = name
		c.Definition = s.From(column)
	case s.Is(0, "change"):
		c.Op = ModifyColumn
		c.Name = name
		c.NewName = s.At(column + 1).Value()
		c.Definition = s.From(column + 1)
	case s.Match(0, "rename", "column"):
		c.Op = RenameColumn
		c.Name = name
		c.NewName = s.At(column + 2).Value()
	case s.Is(0, "rename"):
		c.Op = RenameTable
	case s.Is(0, "algorithm"):
		c.Op, c.Name = Algorithm, s.At(s.Skip(1, "=")).Lower()
	case s.Is(0, "lock"):
		c.Op, c.Name = Lock, s.At(s.Skip(1, "=")).Lower()
	}
	return c
}

// drop describes a clause that drops a column, an index or a constraint.
func drop(s sqltext.Tokens) Clause {
	op, name := DropColumn, s.Skip(1, "column")
	switch {
	case s.Is(1, "primary"):
		return Clause{Op: DropPrimaryKey, Tokens: s}
	case s.Is(1, "index", "key"):
		return dropIndex(s, s.At(2).Value())
	case s.Is(1, "foreign"):
		op, name = DropForeignKey, 3
	case s.Is(1, "check"):
		op, name = DropCheck, 2
	case s.Is(1, "constraint"):
		op, name = DropConstraint, 2
	}
	return Clause{Op: op, Name: s.At(name).Value(), Tokens: s}
}

func dropIndex(s sqltext.Tokens, name string) Clause {
	if strings.EqualFold(name, "primary") {
		return Clause{Op: DropPrimaryKey, Tokens: s}
	}
	return Clause{Op: DropIndex, Name: name, Tokens: s}
}
