package alter

import (
	"errors"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/syntax"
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
	s := syntax.ParseWhole(string(n.Statement.Text), n.Statement.Mode())
	if s.DDL == nil {
		return plan{}, errNotAlter
	}
	d := *s.DDL
	d.Resolve(n.Statement.Schema, nil)
	switch {
	case s.Unknown, !d.Is(ddl.Alter, ddl.Table) && d.Kind != ddl.Index:
		return plan{}, errNotAlter
	case !sameName(d.Table().Schema, n.Schema) || !sameName(d.Table().Name, n.Table):
		return plan{}, errOtherTable
	case s.Mentions("exchange", "tablespace"):
		return plan{}, errors.New("the statement involves a tablespace or another table")
	case d.Has(ddl.MaintainPartition): // MySQL executes partition maintenance like OPTIMIZE TABLE
		return plan{}, errors.New("the statement is not atomic")
	case n.InPlace && s.Mentions("exclusive"): // with LOCK=EXCLUSIVE, MySQL 8.4 does not show the exclusive lock to the Announcer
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
		p.commutes = n.Statement.ForeignKeyChecks && !s.Mentions("foreign", "references", "constraint", "rename")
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
		// An index on an expression adds a hidden column, and the expression can fail for some
		// rows.
		parts := c.KeyParts()
		return len(parts) > 0 && !slices.ContainsFunc(parts, func(p ddl.KeyPart) bool { return p.Column == "" })
	case ddl.DropIndex:
		return !c.Repartitions()
	case ddl.Algorithm:
		return c.IsOnly("algorithm", "default") || c.IsOnly("algorithm", "inplace")
	case ddl.Lock:
		return c.IsOnly("lock", c.Name) && c.Name != "exclusive"
	default:
		return rebuilds(c)
	}
}

// rebuilds reports whether a clause only rebuilds the table.
func rebuilds(c ddl.Clause) bool { return c.IsOnly("force", "") || c.IsOnly("engine", "innodb") }
