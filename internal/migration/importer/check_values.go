package importer

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// These checks read rows of the source server to find values that cannot be migrated unchanged.

const (
	// sampleRows is the number of rows per table whose stored generated columns are recomputed.
	sampleRows = 100
	// scanMilliseconds limits the duration of the search for invalid values in one column.
	scanMilliseconds = "10000"
)

// asciiColumns reports bytes above 127 in ascii columns, which only MySQL 5.7 accepts.
func (c *checker) asciiColumns(ctx context.Context) error {
	if !c.source.Version.Before(8, 0, 0) {
		return nil
	}
	columns, err := c.source.listSelected(ctx, c.conn, `SELECT table_schema, table_name, column_name FROM information_schema.columns
		JOIN information_schema.tables USING (table_schema, table_name) WHERE table_type = 'BASE TABLE' AND character_set_name = 'ascii'
		AND data_type NOT IN ('enum', 'set') AND extra NOT LIKE '%VIRTUAL%' AND table_schema NOT IN (`+systemSchemas+`) ORDER BY 1, 2, 3`)
	if err != nil {
		return err
	}
	var invalid, unknown []string
	for _, r := range columns {
		found, err := c.list(ctx, "SELECT /*+ MAX_EXECUTION_TIME("+scanMilliseconds+") */ 1 FROM "+table.Name{Schema: r[0], Name: r[1]}.Quoted()+
			" WHERE "+nonASCII(sqltext.Name(r[2]))+" LIMIT 1")
		name := strings.Join(r, ".")
		switch {
		case wire.HasCode(err, wire.CodeQueryTimeout):
			unknown = append(unknown, name)
		case err != nil && !catalog.IsDropped(err):
			return err
		case len(found) > 0:
			invalid = append(invalid, name)
		}
	}
	remedy := "on the source server, correct the rows WHERE " + nonASCII("c") + ", or change the column to VARBINARY"
	c.report.addFor(invalid, Finding{Name: "invalid_ascii", Severity: Blocker,
		What: "ascii columns that contain non-ASCII bytes, which later releases cannot store", Do: remedy})
	c.report.addFor(unknown, Finding{Name: "ascii_unchecked", Severity: Note,
		What: "ascii columns that are too large to check; a byte above 127 stops the copy", Do: remedy})
	return nil
}

func nonASCII(column string) string {
	return "LENGTH(CONVERT(CONVERT(CAST(" + column + " AS BINARY) USING latin1) USING utf8)) <> LENGTH(" + column + ")"
}

// recomputed returns the tables whose stored generated columns would get different values in the
// cluster than on the source. This can happen because the cluster's replication applier computes
// those columns again. Only a sample of each table's rows is tested. The trial run t must already
// have created the tables in scratch schemas of the cluster.
func (c *checker) recomputed(ctx context.Context, t *trial) (tables []string, err error) {
	for _, o := range byKind(c.objects, catalog.Table) {
		if !slices.ContainsFunc(ddl.ParseShownTable(o.Text).Columns, func(c ddl.Column) bool { return c.Stored }) {
			continue
		}
		d, err := table.Describe(ctx, c.conn, o.Qualified())
		var rows []table.Row
		if err == nil && d.HasStoredGenerated() {
			rows, err = d.Sample(ctx, c.conn, sampleRows)
		}
		if err != nil && !catalog.IsDropped(err) {
			return nil, fmt.Errorf("read rows of %v: %w", o, err)
		}
		if len(rows) == 0 {
			continue
		}
		same := true
		planner := table.NewPlanner(d.As(table.Name{Schema: t.scratch[o.Schema], Name: o.Name}))
		err = t.to.Retry(ctx, "compute the generated columns of "+o.String(), func(conn *sql.Conn) (err error) {
			same, err = planner.Replicates(ctx, conn, rows)
			return err
		})
		switch {
		case wire.IsServerError(err), errors.Is(err, table.ErrInexact): // the cluster rejected the table, or the table was altered after the trial created it
		case err != nil:
			return nil, err
		case !same:
			tables = append(tables, o.Schema+"."+o.Name)
		}
	}
	return tables, nil
}
