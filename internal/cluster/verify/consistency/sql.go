package consistency

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/diagnostics"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Session is one connection to a server.
type Session = table.Session

// Settings is the statement that prepares a session for a comparison, so that a chunk selects the
// same rows on every member.
const Settings = table.Settings + `, transaction_isolation = 'REPEATABLE-READ', information_schema_stats_expiry = 0,
	show_gipk_in_create_table_and_information_schema = ON, lock_wait_timeout = 5, collation_connection = utf8mb4_bin, ` + diagnostics.StandardOptimizer

// markAsOwn is a statement that selects the agent's schema as the default database. The session's
// later statements are then attributed to the agent, and not to the application.
const markAsOwn = "USE " + diagnostics.OwnSchema

// systemSchemas lists the schemas of the server and the agent.
var systemSchemas = sqltext.TextList(catalog.SystemSchemas)

// tablesQuery returns a query that lists the tables to compare. The query selects the schema, the
// table name, and the given additional columns.
func tablesQuery(columns string) string {
	return "SELECT table_schema, table_name, " + columns + ` FROM information_schema.tables
		WHERE table_type = 'BASE TABLE' AND engine = 'InnoDB' AND table_schema NOT IN (` + systemSchemas + ")"
}

// Tables lists the compared tables, sorted by Table.Compare.
func Tables(ctx context.Context, s Session) ([]Table, error) {
	list, err := table.Collect(ctx, s, tablesQuery("0"), nil, func(t *Table) []any { return []any{&t.Schema, &t.Name, new(int)} })
	if err != nil {
		return nil, fmt.Errorf("list tables: %w", err)
	}
	slices.SortFunc(list, Table.Compare)
	return list, nil
}

// estimate returns the server's estimate of the total rows in all compared tables. It avoids
// opening the tables, because that would lock them.
func estimate(ctx context.Context, server Database) (int64, error) {
	s, end, err := server.Session(ctx)
	if err != nil {
		return 0, err
	}
	defer end()
	var n int64
	err = queryValue(ctx, s, &n, "SELECT CAST(COALESCE(SUM(n_rows), 0) AS SIGNED) FROM mysql.innodb_table_stats WHERE database_name NOT IN ("+systemSchemas+")")
	if err != nil {
		return 0, fmt.Errorf("estimate rows: %w", err)
	}
	return n, nil
}

// describe returns the definition of a table. If the table does not exist, the definition has no
// columns.
func describe(ctx context.Context, s Session, t Table) (table.Definition, error) {
	d, err := table.Describe(ctx, s, table.Name(t))
	if errors.Is(err, schema.ErrNotFound) {
		return d, nil
	}
	return d, err
}

// queryValue reads the single value that a query returns.
func queryValue(ctx context.Context, s Session, into any, query string, args ...any) error {
	return table.Inspect(ctx, s, query, args, func(rows *sql.Rows) error { return rows.Scan(into) })
}

func name(t Table) string { return table.Name(t).Quoted() }
