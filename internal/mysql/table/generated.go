package table

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// maxEnvironments limits the number of different combinations of session variables that a Planner
// uses for one table.
const maxEnvironments = 256

// Planner finds the session variables that reproduce the values of stored generated columns. Those
// values can depend on the session that wrote the row. For example, DATE(ts) depends on time_zone,
// and a division depends on div_precision_increment. The server does not record the writer's
// variables, so the planner inserts the rows into a temporary table with candidate settings, and
// compares the generated values. The planner caches the settings that reproduce a row.
type Planner struct {
	table  Definition
	known  []environment
	create string // the statement that creates the temporary scratch table
	opened int    // index of the div_precision_increment value with which the scratch table was created; -1 if the table does not exist

	lastZone int // index of the time_zone value that PlanZones found last, and tries first
}

// NewPlanner returns a planner for the rows of a table.
func NewPlanner(d Definition) *Planner { return &Planner{table: d, known: []environment{{}}} }

// Group holds rows that are written with the same session variables.
type Group struct {
	Rows        []Row
	environment *environment // nil if the variables do not matter
}

// Write writes the group's rows like Definition.Write, with the group's session variables set.
func (g Group) Write(ctx context.Context, s Session, d Definition, verb Verb) error {
	return g.with(ctx, s, func() error { return d.Write(ctx, s, verb, g.Rows) })
}

// Commit inserts the group's rows in one transaction, with the group's session variables set. The
// variables stay set until the commit has finished, because the agent reads them during the commit,
// to store them in the replicated log.
func (g Group) Commit(ctx context.Context, s Session, d Definition) error {
	return g.with(ctx, s, func() error {
		if err := Exec(ctx, s, "START TRANSACTION"); err != nil {
			return err
		}
		if err := d.Write(ctx, s, Insert, g.Rows); err != nil {
			return errors.Join(err, Exec(ctx, s, "ROLLBACK"))
		}
		return Exec(ctx, s, "COMMIT")
	})
}

func (g Group) with(ctx context.Context, s Session, f func() error) error {
	if g.environment == nil {
		return f()
	}
	if err := Exec(ctx, s, g.environment.statement()); err != nil {
		return err
	}
	return errors.Join(f(), Exec(ctx, s, resetEnvironment))
}

// Reopen prepares a table for Group.Write, if a generated column uses division. The server reads
// div_precision_increment only when it opens a table. Reopen therefore closes the table, and opens
// it again with the group's session variables set. The parameter closeTable is the SQL statement
// that closes the table, such as FLUSH TABLES.
//
// Reopen must be called outside a transaction. Call it on the zero Group to reopen the table with
// the server's default div_precision_increment.
func (g Group) Reopen(ctx context.Context, s Session, d Definition, closeTable string) error {
	if !d.UsesDivision() {
		return nil
	}
	return g.with(ctx, s, func() error { return Exec(ctx, s, closeTable, "DO EXISTS (SELECT 1 FROM "+d.Name.Quoted()+")") })
}

// UsesDivision reports whether a stored generated column may depend on div_precision_increment.
func (d Definition) UsesDivision() bool {
	return d.HasStoredGenerated() && slices.ContainsFunc(d.Columns, func(c Column) bool { return c.Generated && strings.Contains(c.Expression, " / ") })
}

// Plan groups rows by the session variables that reproduce the rows' stored generated values. It
// returns ErrInexact if some row cannot be reproduced with any combination of variables. The
// session must be outside a transaction, on a server that has the table. The table is not changed.
func (p *Planner) Plan(ctx context.Context, s Session, rows []Row) (groups []Group, err error) {
	if len(rows) == 0 || !p.table.HasStoredGenerated() {
		return []Group{{Rows: rows}}, nil
	}
	if err := p.prepare(ctx, s); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, p.table.dropScratch(ctx, s)) }()
	for i := 0; len(rows) > 0; i++ {
		if i == len(p.known) {
			if err := p.search(ctx, s, rows[0]); err != nil {
				return nil, err
			}
		}
		var g Group
		if g, rows, err = p.match(ctx, s, p.known[i], rows); err != nil {
			return nil, err
		}
		if len(g.Rows) > 0 {
			groups = append(groups, g)
		}
	}
	return groups, nil
}

// prepare builds the statement that creates the temporary scratch table. The scratch table has the
// original table's columns. It omits the indexes and partitions, because temporary tables do not
// support every kind.
func (p *Planner) prepare(ctx context.Context, s Session) error {
	p.opened = -1
	if p.create != "" {
		return nil
	}
	create, err := p.table.CreateStatement(ctx, s)
	if err == nil {
		p.create, err = p.table.scratchStatement(ctx, s, create, []string{scratchKey}, nil)
	}
	return err
}

// scratchStatement returns the statement that creates the scratch table with the columns of a CREATE TABLE statement,
// between two lists of other clauses.
func (d Definition) scratchStatement(ctx context.Context, s Session, create string, before, after []string) (string, error) {
	clauses := slices.Clone(before)
	for _, c := range d.Columns {
		clause := c.Clause(create)
		if c.AutoIncrement {
			clause = sqltext.Name(c.Name) + " " + c.Type
		}
		clauses = append(clauses, clause)
	}
	var collation string
	err := Each(ctx, s, "SELECT table_collation FROM information_schema.tables WHERE table_schema = ? AND table_name = ?",
		[]any{d.Name.Schema, d.Name.Name}, func(rows *sql.Rows) error { return rows.Scan(&collation) })
	if err != nil {
		return "", fmt.Errorf("read the collation of %v: %w", d.Name, err)
	}
	return "CREATE TEMPORARY TABLE " + d.scratch().Quoted() + " (" + strings.Join(append(clauses, after...), ", ") + ") ENGINE = InnoDB COLLATE = " +
		sqltext.Name(collation), nil
}

// match tests the rows with the given session variables. It returns a Group of the rows whose
// generated values these variables reproduce, and a list of the remaining rows.
func (p *Planner) match(ctx context.Context, s Session, e environment, rows []Row) (g Group, rest []Row, err error) {
	wrong, err := p.try(ctx, s, e, rows)
	if err != nil {
		return g, nil, err
	}
	g.environment = &e
	for i, row := range rows {
		if len(wrong[i]) == 0 {
			g.Rows = append(g.Rows, row)
		} else {
			rest = append(rest, row)
		}
	}
	return g, rest, nil
}

// search finds a combination of session variables that reproduces the row's stored generated
// values, and adds the combination to p.known. It varies one variable at a time, and keeps the
// value that gives the fewest mismatched columns.
func (p *Planner) search(ctx context.Context, s Session, row Row) error {
	var best environment
	fewest, err := p.try(ctx, s, best, []Row{row})
	if err != nil {
		return err
	}
	for i, v := range variables {
		if i == divPrecision && !p.table.UsesDivision() {
			continue
		}
		for e := best; e[i]+1 < len(v.values) && len(fewest[0]) > 0; {
			e[i]++
			wrong, err := p.try(ctx, s, e, []Row{row})
			if err != nil && !wire.IsServerError(err) {
				return err
			}
			if err == nil && len(wrong[0]) < len(fewest[0]) {
				best, fewest = e, wrong
			}
		}
	}
	switch {
	case len(fewest[0]) > 0 && !slices.ContainsFunc(p.table.Columns, func(c Column) bool { return c.Generated && sqltext.Name(c.Name) == fewest[0][0] }):
		return fmt.Errorf("column %s: %w: the server stores another value", fewest[0][0], ErrInexact)
	case len(fewest[0]) > 0:
		return fmt.Errorf("column %s: %w: the server computes another value under all session settings tried", fewest[0][0], ErrInexact)
	case len(p.known) == maxEnvironments:
		return fmt.Errorf("%w: the generated columns need more than %d different session settings", ErrInexact, maxEnvironments)
	}
	p.known = append(p.known, best)
	return nil
}

// try writes rows to the scratch table with the given session variables. For each row, it returns
// the generated columns whose computed values differ from the row's values.
func (p *Planner) try(ctx context.Context, s Session, e environment, rows []Row) (wrong [][]string, err error) {
	scratch := p.table.As(p.table.scratch())
	reset := []string{"DELETE FROM " + scratch.Name.Quoted() + " WHERE phxsql_row > 0"}
	if p.opened != e[divPrecision] {
		reset = []string{"DROP TEMPORARY TABLE IF EXISTS " + scratch.Name.Quoted(), p.create}
	}
	err = Group{environment: &e}.with(ctx, s, func() error {
		p.opened = -1
		if err := Exec(ctx, s, reset...); err != nil {
			return err
		}
		p.opened = e[divPrecision]
		return scratch.Write(ctx, s, Insert, rows)
	})
	if err != nil {
		return nil, err
	}
	columns := scratch.Stored()
	err = scratch.Read(ctx, s, Filter{Index: PrimaryKey}, func(row Row) error {
		wrong = append(wrong, differingColumns(columns, rows[len(wrong)], row))
		return nil
	})
	if err == nil && len(wrong) != len(rows) {
		err = fmt.Errorf("%w: the server returned %d of %d rows", ErrInexact, len(wrong), len(rows))
	}
	return wrong, err
}

func differingColumns(columns []Column, a, b Row) (names []string) {
	for i, c := range columns {
		if !c.Equal(a[i], b[i]) {
			names = append(names, sqltext.Name(c.Name))
		}
	}
	return names
}
