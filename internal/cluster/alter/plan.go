package alter

import (
	"errors"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/ddl"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
)

var (
	// errNotAlter is the result for other statements that lock a table like ALTER TABLE does.
	errNotAlter = errors.New("not an ALTER TABLE, CREATE INDEX or DROP INDEX statement")
	// errOtherTable is the result for the lock on a table that is related by a foreign key.
	errOtherTable = errors.New("the statement does not name the locked table")
)

// plan is how a follower executes a statement.
type plan struct {
	// passPreparation means that the statement also needs an exclusive lock before it starts its
	// work.
	passPreparation bool
	// commutes means that it may commit before row changes that precede it in the log. A follower
	// needs this if it finishes first, because its waiting lock request then blocks those changes.
	commutes bool
}

// planOf returns an error if followers must leave a statement to ordinary replication.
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
	case d.Has(ddl.MaintainPartition): // it is executed like OPTIMIZE TABLE
		return plan{}, errors.New("the statement is not atomic")
	case n.InPlace && has("exclusive"): // MySQL 8.4 does not show that lock to the Announcer
		return plan{}, errors.New("the statement keeps its exclusive lock, so it cannot be held before its commit")
	case n.InPlace && mayBeInstant(d):
		return plan{}, errors.New("another server could add or drop the columns instantly")
	}
	p := plan{passPreparation: n.InPlace}
	if n.BlocksWrites {
		// Only other tables change meanwhile. With foreign key checks on, the statement cannot change
		// the values that they refer to.
		p.commutes = n.Statement.ForeignKeyChecks && !has("foreign", "references", "constraint", "rename")
	} else {
		p.commutes = !slices.ContainsFunc(d.Clauses, func(c ddl.Clause) bool { return !keepsRows(c) })
	}
	return p, nil
}

// sameName compares a name in a statement with that of a lock, which lower_case_table_names may
// have converted.
func sameName(written, locked string) bool {
	return written == locked || strings.ToLower(written) == locked
}

// mayBeInstant reports whether the choice between the instant and the in-place algorithm depends on
// the table's physical state, such as its number of row versions, which can differ between members.
func mayBeInstant(d ddl.Statement) bool {
	return d.Has(ddl.AddColumn, ddl.DropColumn) && !d.Has(ddl.AddIndex, ddl.AddSearchIndex, ddl.AddUniqueKey, ddl.AddPrimaryKey) &&
		!slices.ContainsFunc(d.Clauses, func(c ddl.Clause) bool { return rebuilds(c) || c.Op == ddl.Algorithm && c.Name == "inplace" })
}

// keepsRows reports whether a clause changes neither row images nor which of them the table accepts.
func keepsRows(c ddl.Clause) bool {
	switch c.Op {
	case ddl.AddIndex:
		return plainKeyParts(c.Definition)
	case ddl.DropIndex:
		return c.Tokens.Find(0, "partition", "partitioning") < 0 // such options follow without a comma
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
	return s.Is(0, "force") && len(s) == 1 || s.Is(0, "engine") && isAlone(c) && s[len(s)-1].Lower() == "innodb"
}

// isAlone reports whether a clause consists of one option and its value.
func isAlone(c ddl.Clause) bool { return len(c.Tokens) == c.Tokens.Skip(1, "=")+1 }

// plainKeyParts reports whether the first list in s consists of columns. An expression adds a hidden
// column, and can fail for some rows.
func plainKeyParts(s sqltext.Tokens) bool {
	open := s.Find(0, "(")
	if open < 0 {
		return false
	}
	parts := s[open+1 : max(open+1, s.SkipParentheses(open)-1)].Split(",")
	return !slices.ContainsFunc(parts, func(part sqltext.Tokens) bool { return !part.At(0).IsName() })
}
