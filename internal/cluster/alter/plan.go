package alter

import (
	"errors"
	"slices"
	"strings"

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
	schema, table, clauses := parse(s)
	if schema == "" {
		schema = n.Statement.Schema
	}
	has := func(words ...string) bool {
		return slices.ContainsFunc(s, func(t sqltext.Token) bool { return t.Is(words...) })
	}
	switch {
	case table == "":
		return plan{}, errNotAlter
	case !sameName(schema, n.Schema) || !sameName(table, n.Table):
		return plan{}, errOtherTable
	case has("exchange", "tablespace"):
		return plan{}, errors.New("the statement involves a tablespace or another table")
	case slices.ContainsFunc(clauses, func(c clause) bool { return c.maintenance }):
		return plan{}, errors.New("the statement is not atomic")
	case n.InPlace && has("exclusive"): // MySQL 8.4 does not show that lock to the Announcer
		return plan{}, errors.New("the statement keeps its exclusive lock, so it cannot be held before its commit")
	case n.InPlace && mayBeInstant(clauses):
		return plan{}, errors.New("another server could add or drop the columns instantly")
	}
	p := plan{passPreparation: n.InPlace}
	if n.BlocksWrites {
		// Only other tables change meanwhile. With foreign key checks on, the statement cannot change
		// the values that they refer to.
		p.commutes = n.Statement.ForeignKeyChecks && !has("foreign", "references", "constraint", "rename")
	} else {
		p.commutes = !slices.ContainsFunc(clauses, func(c clause) bool { return !c.keepsRows })
	}
	return p, nil
}

// sameName compares a name in a statement with that of a lock, which lower_case_table_names may
// have converted.
func sameName(written, locked string) bool {
	return written == locked || strings.ToLower(written) == locked
}

// clause is what is known about one comma-separated part of a statement.
type clause struct {
	keepsRows   bool // it changes neither row images nor which of them the table accepts
	column      bool // it may add or drop a column
	maintenance bool // it is executed like OPTIMIZE TABLE
	notInstant  bool // it rules out ALGORITHM=INSTANT
}

// mayBeInstant reports whether the choice between the instant and the in-place algorithm depends on
// the table's physical state, such as its number of row versions, which can differ between members.
func mayBeInstant(clauses []clause) bool {
	return slices.ContainsFunc(clauses, func(c clause) bool { return c.column }) &&
		!slices.ContainsFunc(clauses, func(c clause) bool { return c.notInstant })
}

// parse returns an empty table name for any other kind of statement.
func parse(s sqltext.Tokens) (schema, table string, clauses []clause) {
	object := s.Object()
	switch {
	case s.Is(0, "alter") && s.Is(object, "table"):
		var next int
		schema, table, next = s.QualifiedName(object + 1)
		for _, part := range s.From(next).Split(",") {
			clauses = append(clauses, classify(part))
		}
	case s.Is(0, "create", "drop") && s.Is(object, "index"):
		on := s.Find(object, "on")
		if on < 0 {
			return "", "", nil
		}
		schema, table, _ = s.QualifiedName(on + 1)
		clauses = []clause{{keepsRows: s.Is(0, "create") && object == 1 && plainKeyParts(s.From(on))}}
	}
	return schema, table, clauses
}

func classify(s sqltext.Tokens) clause {
	value := s.Skip(1, "=")
	option := func(name string, values ...string) bool {
		return s.Is(0, name) && len(s) == value+1 && slices.Contains(values, s[value].Lower())
	}
	switch {
	case s.Is(0, "optimize", "analyze", "check", "repair") && s.Is(1, "partition"):
		return clause{maintenance: true}
	case s.Is(0, "add") && s.Is(1, "index", "key"):
		return clause{keepsRows: plainKeyParts(s), notInstant: true}
	case s.Is(0, "add") && s.Is(1, "unique", "primary", "fulltext", "spatial"):
		return clause{notInstant: true}
	case s.Is(0, "drop") && s.Is(1, "index", "key") && len(s) == 3:
		return clause{keepsRows: s[2].Lower() != "primary"}
	case s.Is(0, "force") && len(s) == 1, option("engine", "innodb"), option("algorithm", "inplace"):
		return clause{keepsRows: true, notInstant: true}
	case option("algorithm", "default"), option("lock", "default", "none", "shared"):
		return clause{keepsRows: true}
	}
	return clause{column: s.Is(0, "add", "drop") && !s.Is(1, "partition", "primary", "foreign", "constraint", "check")}
}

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
