package table

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// maxCounterexamples limits the rows that a comparison keeps of those whose values would change.
const maxCounterexamples = 64

// Computed stands for what ALTER TABLE ... ALGORITHM=COPY computes again: stored generated columns, indexes on virtual
// columns or expressions, and CHECK constraints. The results can depend on session variables, and the server does not
// record those of the sessions that wrote the rows. Computed compares the stored results with those of given settings.
//
// It uses one session with the isolation level READ UNCOMMITTED, and leaves temporary tables there.
type Computed struct {
	s       Session
	table   Definition
	zoned   bool     // an expression depends on the time zone
	checks  []string // the conditions of the CHECK constraints, if zoned
	indexes []string
}

// FindComputed returns nil if a copy of the table computes nothing that can depend on the session.
func FindComputed(ctx context.Context, s Session, name Name) (*Computed, error) {
	if err := Exec(ctx, s, Settings+", transaction_isolation = 'READ-UNCOMMITTED', optimizer_switch = 'use_invisible_indexes=on'"); err != nil {
		return nil, err
	}
	d, err := Describe(ctx, s, name)
	if err != nil {
		return nil, err
	}
	create, err := d.CreateStatement(ctx, s)
	if err != nil {
		return nil, err
	}
	c := &Computed{s: s, table: d}
	_, c.zoned = ZoneDependence(create)
	if err := c.readClauses(create); err != nil {
		return nil, err
	}
	if c.comparesRows() {
		return c, c.createScratch(ctx, create)
	}
	if len(c.indexes) == 0 {
		return nil, nil //nolint:nilnil // there is nothing to compare
	}
	return c, nil
}

// readClauses finds the indexes and constraints in the output of SHOW CREATE TABLE.
func (c *Computed) readClauses(create string) error {
	t := sqltext.Tokenize(create, sqltext.Mode{})
	open := t.Find(0, "(")
	end := t.SkipParentheses(open)
	partDependsOnMode := func(part sqltext.Tokens) bool { return part.Is(0, "(") && c.dependsOnMode(create, part) }
	for _, clause := range t[open+1 : end-1].Split(",") {
		from := clause.Find(0, "(")
		to := clause.SkipParentheses(from)
		switch {
		case clause.Is(0, "constraint") && clause.Is(2, "check") && c.zoned && !clause.Is(to, "not"):
			c.checks = append(c.checks, create[clause[from].From:clause[to-1].To()]+" IS NOT FALSE")
		case !clause.Is(0, "key", "unique") || !slices.ContainsFunc(clause[from+1:to-1].Split(","), c.isComputedPart):
		case !slices.ContainsFunc(clause, func(k sqltext.Token) bool { return k.Is("array") }):
			c.indexes = append(c.indexes, clause[from-1].Value())
		case c.zoned || slices.ContainsFunc(clause[from+1:to-1].Split(","), partDependsOnMode):
			return fmt.Errorf("%w: the multi-valued index %s may depend on the time zone or the SQL mode", ErrInexact, clause[from-1].Text)
		}
	}
	return c.checkPartitioning(t.From(end))
}

// dependsOnMode reports whether an expression reads a column whose padding or rounding depends on the SQL mode, also
// through a virtual column.
func (c *Computed) dependsOnMode(create string, expression sqltext.Tokens) bool {
	return slices.ContainsFunc(c.columnsIn(expression), func(column Column) bool {
		if slices.Contains([]string{"char", "datetime", "time"}, column.DataType) {
			return true
		}
		clause := sqltext.Tokenize(column.Clause(create), sqltext.Mode{})
		return column.Virtual && c.dependsOnMode(create, clause.From(1))
	})
}

// columnsIn returns the columns whose quoted names occur in a text.
func (c *Computed) columnsIn(t sqltext.Tokens) []Column {
	return slices.DeleteFunc(slices.Clone(c.table.Columns), func(column Column) bool {
		return !slices.ContainsFunc(t, func(k sqltext.Token) bool {
			return k.Kind == sqltext.Quoted && strings.EqualFold(k.Value(), column.Name)
		})
	})
}

// checkPartitioning refuses a table that is partitioned by a virtual column, given its options. The copy could move a row
// to another partition, where a query with partition pruning would miss it.
func (c *Computed) checkPartitioning(options sqltext.Tokens) error {
	at := options.Find(0, "partition")
	for _, column := range c.table.Columns {
		isName := func(k sqltext.Token) bool { return strings.EqualFold(k.Value(), column.Name) } // the server does not always quote it
		if at >= 0 && column.Virtual && slices.ContainsFunc(options[at:], isName) {
			return fmt.Errorf("%w: it is partitioned by the virtual column %s, so rows could move to other partitions", ErrInexact, sqltext.Name(column.Name))
		}
	}
	return nil
}

func (c *Computed) isComputedPart(part sqltext.Tokens) bool {
	isNamed := func(column Column) bool { return column.Virtual && strings.EqualFold(column.Name, part.At(0).Value()) }
	return part.Is(0, "(") || slices.ContainsFunc(c.table.Columns, isNamed)
}

func (c *Computed) comparesRows() bool { return c.table.HasStoredGenerated() || len(c.checks) > 0 }

// createScratch creates the table in which the server computes the rows again. Its primary key is 0 for a row whose results
// equal the stored ones. INSERT IGNORE therefore keeps only one such row, and at most maxCounterexamples others.
func (c *Computed) createScratch(ctx context.Context, create string) error {
	same := strings.Join(append([]string{"phxsql_stored = " + c.digest()}, c.checks...), " AND ")
	statement, err := c.table.scratchStatement(ctx, c.s, create, []string{"phxsql_stored BINARY(64)"}, []string{
		fmt.Sprintf("phxsql_slot TINYINT AS (IF(%s, 0, 1 + CRC32(phxsql_stored) %% %d)) STORED NOT NULL PRIMARY KEY", same, maxCounterexamples),
	})
	if err != nil {
		return err
	}
	return Exec(ctx, c.s, statement,
		"CREATE TEMPORARY TABLE "+c.counterexamples()+" ENGINE = InnoDB SELECT "+c.inputs("phxsql_stored")+" FROM "+c.table.scratch().Quoted())
}

// counterexamples names the table of the rows that some settings have failed to reproduce.
func (c *Computed) counterexamples() string {
	return Name{Schema: c.table.Name.Schema, Name: "phxsql_counterexamples"}.Quoted()
}

// digest returns an expression for the hash of a row's stored generated values. It does not depend on the session.
func (c *Computed) digest() string {
	parts := []string{"''"}
	for _, column := range c.table.Stored() {
		value := sqltext.Name(column.Name)
		switch {
		case !column.Generated:
			continue
		case column.class() == classFloat:
			value += " + 0e0"
		case column.class() == classTimestamp:
			value = "CAST(" + value + " AT TIME ZONE '+00:00' AS DATETIME(6))"
		case column.DataType == "char":
			value = "RTRIM(" + value + ")"
		}
		parts = append(parts, "COALESCE(SHA2("+value+", 256), 'N')")
	}
	return "CAST(SHA2(CONCAT(" + strings.Join(parts, ", ") + "), 256) AS BINARY)"
}

// inputs lists an expression, and the columns that are not generated.
func (c *Computed) inputs(first string) string {
	list := []string{first}
	for _, column := range c.table.Columns {
		if !column.Generated {
			list = append(list, sqltext.Name(column.Name))
		}
	}
	return strings.Join(list, ", ")
}

// Verify returns ErrInexact unless a copy with the given settings would store what the table has now. Writes to the table
// must be blocked.
func (c *Computed) Verify(ctx context.Context, settings CopySettings) error {
	if err := Exec(ctx, c.s, settings.statement(SQLMode)); err != nil {
		return err
	}
	if same, err := c.reproducesRows(ctx); err != nil {
		return err
	} else if !same {
		return c.errRows()
	}
	index, err := c.changingIndex(ctx)
	if err == nil && index != "" {
		err = fmt.Errorf("%w: the entries of index %s depend on the settings of the sessions that wrote them, such as time_zone, "+
			"and a copy would change some", ErrInexact, sqltext.Name(index))
	}
	return err
}

func (c *Computed) errRows() error {
	var names []string
	for _, column := range c.table.Stored() {
		if column.Generated {
			names = append(names, sqltext.Name(column.Name))
		}
	}
	if len(c.checks) > 0 {
		names = append(names, "the CHECK constraints")
	}
	return fmt.Errorf("%w: a copy computes %s again, and no single time_zone or sql_mode gives the present results for all rows",
		ErrInexact, strings.Join(names, ", "))
}

// reproducesRows reports whether the session computes the stored results for all rows.
func (c *Computed) reproducesRows(ctx context.Context) (bool, error) {
	return c.reproduces(ctx, c.table.Name.Quoted(), c.digest())
}

// reproduces computes the rows of a table in the scratch table. The expression stored gives their original digest.
func (c *Computed) reproduces(ctx context.Context, source, stored string) (bool, error) {
	if !c.comparesRows() {
		return true, nil
	}
	scratch := c.table.scratch().Quoted()
	err := Exec(ctx, c.s, "DELETE FROM "+scratch, "INSERT IGNORE INTO "+scratch+" ("+c.inputs("phxsql_stored")+") SELECT "+c.inputs(stored)+" FROM "+source)
	if err != nil {
		return false, err
	}
	differing, err := c.number(ctx, "SELECT COUNT(*) FROM "+scratch+" WHERE phxsql_slot > 0")
	return differing == 0, err
}

// changingIndex returns the name of an index that has other entries than the session would compute, or "".
func (c *Computed) changingIndex(ctx context.Context) (string, error) {
	for _, index := range c.indexes {
		before, err := c.countRows(ctx)
		if err != nil {
			return "", err
		}
		entries, err := c.countCurrentEntries(ctx, index)
		if err != nil {
			return "", err
		}
		after, err := c.countRows(ctx)
		if err != nil || entries < min(before, after) {
			return index, err
		}
	}
	return "", nil
}

// countCurrentEntries counts the entries of an index that equal what the session computes from their rows. SQL cannot read
// the entries of a functional index. But under READ UNCOMMITTED, InnoDB makes this comparison itself whenever it goes from
// an entry to its row, and skips the entry if they differ. HANDLER always reads the row.
func (c *Computed) countCurrentEntries(ctx context.Context, index string) (int64, error) {
	err := Exec(ctx, c.s, "SET @phxsql_entries = 0", "HANDLER "+c.table.Name.Quoted()+" OPEN AS phxsql_table")
	if err != nil {
		return 0, err
	}
	err = Exec(ctx, c.s, "HANDLER phxsql_table READ "+sqltext.Name(index)+" FIRST WHERE (@phxsql_entries := @phxsql_entries + 1) < 0")
	if err := cmp.Or(err, Exec(ctx, c.s, "HANDLER phxsql_table CLOSE")); err != nil {
		return 0, err
	}
	return c.number(ctx, "SELECT @phxsql_entries")
}

func (c *Computed) countRows(ctx context.Context) (int64, error) {
	return c.number(ctx, "SELECT COUNT(*) FROM "+c.table.Name.Quoted())
}

func (c *Computed) number(ctx context.Context, query string) (n int64, err error) {
	err = Each(ctx, c.s, query, nil, func(rows *sql.Rows) error { return rows.Scan(&n) })
	return n, err
}
