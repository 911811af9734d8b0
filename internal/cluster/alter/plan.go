package alter

import (
	"errors"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

var (
	// errNotAlter is returned for a statement that takes the same locks as ALTER TABLE, but is of
	// another type.
	errNotAlter = errors.New("not an ALTER TABLE, CREATE INDEX or DROP INDEX statement")
	// errOtherTable is returned if a metadata lock is not on the table that the statement alters.
	// ALTER TABLE also locks the tables that are related to its table by a foreign key.
	errOtherTable = errors.New("the statement does not name the locked table")
)

// plan describes how a follower executes an announced statement.
type plan struct {
	// passPreparation means that the statement needs an exclusive lock before it starts its work,
	// in addition to the exclusive lock for its commit.
	passPreparation bool
	// commutes is true if the ALTER TABLE may commit before row changes that precede it in the log.
	// This matters if a follower finishes the statement's work before the master does. The
	// statement then waits for its exclusive metadata lock, and the pending lock request blocks the
	// applier. The applier therefore cannot apply the earlier row changes until the statement has
	// committed or rolled back.
	commutes bool
}

// planOf returns the plan for an announced statement. It returns an error if followers must leave
// the statement to ordinary replication.
func planOf(n notice) (plan, error) {
	s := n.Statement.Tokens()
	d := ddl.Parse(s)
	d.Resolve(n.Statement.Schema, nil)
	has := func(words ...string) bool {
		return slices.ContainsFunc(s, func(t sqltext.Token) bool { return t.Is(words...) })
	}
	switch {
	case d.Unknown, !d.Is(ddl.Alter, ddl.Table) && d.Kind != ddl.Index:
		return plan{}, errNotAlter
	case !sameName(d.Table().Schema, n.Schema) || !sameName(d.Table().Name, n.Table):
		return plan{}, errOtherTable
	case has("exchange", "tablespace"):
		return plan{}, errors.New("the statement involves a tablespace or another table")
	case d.Has(ddl.MaintainPartition): // MySQL executes partition maintenance like OPTIMIZE TABLE
		return plan{}, errors.New("the statement is not atomic")
	case n.InPlace && has("exclusive"): // with LOCK=EXCLUSIVE, MySQL 8.4 does not show the exclusive lock to the Announcer
		return plan{}, errors.New("the statement keeps its exclusive lock, so it cannot be held before its commit")
	case n.InPlace && mayBeInstant(d):
		return plan{}, errors.New("another server could add or drop the columns instantly")
	}
	p := plan{passPreparation: n.InPlace}
	if n.BlocksWrites {
		// Decide whether the ALTER TABLE may commit before row changes that precede it in the log.
		// The statement blocks writes to its table on the master, so those row changes are in other
		// tables. They can depend on the altered table only through foreign keys. With foreign key
		// checks on, the statement cannot change values that a foreign key references, so the
		// commit order does not matter.
		p.commutes = n.Statement.ForeignKeyChecks && !has("foreign", "references", "constraint", "rename")
	} else {
		p.commutes = !slices.ContainsFunc(d.Clauses, func(c ddl.Clause) bool { return !keepsRows(c) })
	}
	return p, nil
}

// sameName reports whether a name written in a statement matches the name in a metadata lock. The
// name in the lock may be lowercase because of lower_case_table_names.
func sameName(written, locked string) bool {
	return written == locked || strings.ToLower(written) == locked
}

// mayBeInstant reports whether MySQL might execute the statement with ALGORITHM=INSTANT instead of
// in place. MySQL's choice depends on the table's physical state, such as its number of row
// versions, and so can differ between members.
func mayBeInstant(d ddl.Statement) bool {
	return d.Has(ddl.AddColumn, ddl.DropColumn) && !d.Has(ddl.AddIndex, ddl.AddSearchIndex, ddl.AddUniqueKey, ddl.AddPrimaryKey) &&
		!slices.ContainsFunc(d.Clauses, func(c ddl.Clause) bool { return rebuilds(c) || (c.Op == ddl.Algorithm && c.Name == "inplace") })
}

// keepsRows reports whether an ALTER TABLE clause changes neither the row format nor any
// constraint.
func keepsRows(c ddl.Clause) bool {
	switch c.Op {
	case ddl.AddIndex:
		return plainKeyParts(c.Definition)
	case ddl.DropIndex:
		return c.Tokens.Find(0, "partition", "partitioning") < 0 // partitioning options can follow in the same clause, without a comma
	case ddl.Algorithm:
		return isAlone(c) && (c.Name == "default" || c.Name == "inplace")
	case ddl.Lock:
		return isAlone(c) && c.Name != "exclusive"
	default:
		return rebuilds(c)
	}
}

// rebuilds reports whether a clause only rebuilds the table.
func rebuilds(c ddl.Clause) bool {
	s := c.Tokens
	return (s.Is(0, "force") && len(s) == 1) || (s.Is(0, "engine") && isAlone(c) && s[len(s)-1].Lower() == "innodb")
}

// isAlone reports whether a clause consists of one option and its value.
func isAlone(c ddl.Clause) bool { return len(c.Tokens) == c.Tokens.Skip(1, "=")+1 }

// plainKeyParts reports whether the first parenthesized list in s contains only columns, and no
// expressions. An index on an expression adds a hidden column, and the expression can fail for some
// rows.
func plainKeyParts(s sqltext.Tokens) bool {
	open := s.Find(0, "(")
	if open < 0 {
		return false
	}
	parts := s[open+1 : max(open+1, s.SkipParentheses(open)-1)].Split(",")
	return !slices.ContainsFunc(parts, func(part sqltext.Tokens) bool { return !part.At(0).IsName() })
}
