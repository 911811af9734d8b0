package tables

import (
	"context"
	"database/sql"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/diagnostics"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// batchSize is the number of tables that one statement inspects.
const batchSize = 200

// settings is the statement that prepares the session. It disables the statistics cache of
// information_schema, which would return sizes and counters that are up to a day old. Without the
// cache, the server takes a shared metadata lock on each table. If DDL holds an exclusive lock on a
// table, the server waits for lock_wait_timeout, reports a warning, and continues with the next
// table.
const settings = `SET information_schema_stats_expiry = 0, show_gipk_in_create_table_and_information_schema = ON,
	lock_wait_timeout = 1, max_execution_time = 10000, sql_big_selects = ON, ` + diagnostics.StandardOptimizer

// inspected is what the server knows about one table.
type inspected struct {
	api.TableSize
	keyed, partitioned bool
	counter            *counter // nil without an AUTO_INCREMENT column
	indexes            []*index
}

// inspect builds a report. If ctx ends or a statement fails after the tables have been listed, the
// report is marked as incomplete.
func inspect(ctx context.Context, server *sqladmin.Client, q api.TableQuery) (api.TableReport, error) {
	began := time.Now()
	conn, end, err := server.Session(ctx)
	if err != nil {
		return api.TableReport{}, err
	}
	defer end()
	names, err := list(ctx, conn, q.Schema)
	if err != nil {
		return api.TableReport{}, err
	}
	var all findings
	done := 0
	for part := range slices.Chunk(names, batchSize) {
		start := time.Now()
		var read []*inspected
		if read, err = readBatch(ctx, conn, part, reportSteps...); err != nil {
			break
		}
		all.add(read)
		if done += len(part); done < len(names) {
			_ = retry.Sleep(ctx, time.Since(start)/2) // pause to limit the load on the server; if ctx ends, the next statement fails
		}
	}
	report := all.report(q.Limit)
	report.Time = began.UTC()
	if err != nil {
		why := err.Error()
		if ctx.Err() != nil {
			why = "the time limit was reached; select one database"
		}
		report.Incomplete = append(report.Incomplete, fmt.Sprintf("only %d of %d tables were inspected: %s", done, len(names), why))
	}
	return report, nil
}

// list prepares the session, and returns the tables of one schema or of all schemas, sorted by schema.
func list(ctx context.Context, conn *sql.Conn, schema string) ([]catalog.Entry, error) {
	if err := table.Exec(ctx, conn, settings); err != nil {
		return nil, err
	}
	if schema != "" {
		// Compare the schema name in Go instead of in a WHERE clause. Such a query would fail if
		// the name contained a character that MySQL does not allow in identifiers.
		schemas, err := table.Values[string](ctx, conn, "SELECT schema_name FROM information_schema.schemata")
		if err != nil {
			return nil, fmt.Errorf("list databases: %w", err)
		}
		if !slices.Contains(schemas, schema) || slices.Contains(catalog.SystemSchemas, schema) {
			return nil, api.BadRequest("no_such_schema", fmt.Sprintf("there is no client database %q", schema), "names are case-sensitive")
		}
	}
	return catalog.List(ctx, conn, catalog.Scope{Schema: schema, Except: catalog.SystemSchemas}, catalog.Table)
}

// batch is a set of tables that are inspected together.
type batch struct {
	conn   *sql.Conn
	byName map[api.TableName]*inspected
}

// step adds one kind of facts to the tables of a batch.
type step func(batch, context.Context) error

var reportSteps = []step{batch.readColumns, batch.readIndexes, batch.readForeignKeys, batch.readPartitions, batch.readStatistics}

// readBatch inspects tables. It omits those that were dropped or renamed after they were listed.
func readBatch(ctx context.Context, conn *sql.Conn, entries []catalog.Entry, steps ...step) (read []*inspected, err error) {
	b := batch{conn: conn, byName: map[api.TableName]*inspected{}}
	for _, e := range entries {
		name := api.TableName{Schema: e.Schema, Table: e.Name}
		b.byName[name] = &inspected{TableSize: api.TableSize{TableName: name}}
	}
	for _, step := range steps {
		if err := step(b, ctx); err != nil {
			return nil, err
		}
	}
	return slices.Collect(maps.Values(b.byName)), nil
}

// each runs a query, and calls f for each result row that describes a table of the batch. The query
// must contain two %s placeholders, for the batch's schema names and table names. Its first two
// columns must be the schema and the table. The other columns are scanned into the given
// destinations.
func (b batch) each(ctx context.Context, query string, into []any, f func(*inspected)) error {
	if len(b.byName) == 0 {
		return nil
	}
	var schemas, tables []string
	for _, name := range slices.SortedFunc(maps.Keys(b.byName), byName) {
		schemas = append(schemas, name.Schema)
		tables = append(tables, name.Table)
	}
	query = fmt.Sprintf(query, sqltext.TextList(slices.Compact(schemas)), sqltext.TextList(tables))
	var name api.TableName
	into = append([]any{&name.Schema, &name.Table}, into...)
	return table.Each(ctx, b.conn, query, nil, func(rows *sql.Rows) error {
		err := rows.Scan(into...)
		if t := b.byName[name]; err == nil && t != nil {
			f(t)
		}
		return err
	})
}

// keep removes from the batch all tables that are not in seen, the set of tables that a query has
// returned. The missing tables have been dropped or renamed since they were listed.
func (b batch) keep(seen map[*inspected]bool) {
	maps.DeleteFunc(b.byName, func(_ api.TableName, t *inspected) bool { return !seen[t] })
}

func (b batch) readColumns(ctx context.Context) error {
	var keyed bool
	var column, dataType sql.NullString
	var unsigned sql.NullBool
	seen := map[*inspected]bool{}
	defer b.keep(seen)
	// A unique key on NOT NULL columns counts as a primary key. If the table has no PRIMARY KEY,
	// information_schema shows column_key = 'PRI' for the columns of that unique key.
	return b.each(ctx, `SELECT table_schema, table_name, MAX(column_key = 'PRI'), MAX(IF(INSTR(extra, 'auto_increment'), column_name, NULL)),
			MAX(IF(INSTR(extra, 'auto_increment'), data_type, NULL)), MAX(IF(INSTR(extra, 'auto_increment'), INSTR(column_type, 'unsigned') > 0, NULL))
		FROM information_schema.columns WHERE table_schema IN (%s) AND table_name IN (%s) GROUP BY 1, 2`,
		[]any{&keyed, &column, &dataType, &unsigned}, func(t *inspected) {
			seen[t], t.keyed = true, keyed
			if column.Valid {
				t.counter = &counter{column: column.String, dataType: dataType.String, unsigned: unsigned.Bool}
			}
		})
}

func (b batch) readIndexes(ctx context.Context) error {
	var x index
	var p keyPart
	return b.each(ctx, `SELECT table_schema, table_name, index_name, index_type, NOT non_unique, is_visible = 'YES',
			COALESCE(column_name, ''), COALESCE(expression, ''), IF(index_type = 'SPATIAL', 0, COALESCE(sub_part, 0)), collation <=> 'D'
		FROM information_schema.statistics WHERE table_schema IN (%s) AND table_name IN (%s) ORDER BY seq_in_index`,
		[]any{&x.name, &x.kind, &x.unique, &x.visible, &p.column, &p.expression, &p.prefix, &p.descending}, func(t *inspected) {
			i := slices.IndexFunc(t.indexes, func(other *index) bool { return other.name == x.name })
			if i < 0 {
				i, t.indexes = len(t.indexes), append(t.indexes, new(x))
			}
			t.indexes[i].parts = append(t.indexes[i].parts, p)
		})
}

func (b batch) readForeignKeys(ctx context.Context) error {
	var parents []schema.Name
	for _, name := range slices.SortedFunc(maps.Keys(b.byName), byName) {
		parents = append(parents, schema.Name{Schema: name.Schema, Name: name.Table})
	}
	if parents == nil {
		return nil
	}
	keys, err := table.Loader(ctx, b.conn).References(parents...)
	for _, k := range keys {
		if t := b.byName[api.TableName{Schema: k.Parent.Schema, Table: k.Parent.Name}]; t != nil {
			for _, x := range t.indexes {
				x.referenced = x.referenced || x.name == k.ParentIndex || k.ParentIndex == "" // if the server omits the name, assume any index
			}
		}
	}
	return err
}

func (b batch) readPartitions(ctx context.Context) error {
	return b.each(ctx, `SELECT table_schema, table_name FROM information_schema.partitions
		WHERE table_schema IN (%s) AND table_name IN (%s) AND partition_ordinal_position = 1`, nil, func(t *inspected) { t.partitioned = true })
}

func (b batch) readStatistics(ctx context.Context) error {
	var rows, data, indexes, next *uint64
	seen := map[*inspected]bool{}
	defer b.keep(seen)
	return b.each(ctx, `SELECT table_schema, table_name, table_rows, data_length, index_length, auto_increment
		FROM information_schema.tables WHERE table_schema IN (%s) AND table_name IN (%s)`, []any{&rows, &data, &indexes, &next}, func(t *inspected) {
		seen[t] = true
		if data == nil || *data == 0 { // the table could not be read, because even an empty table has one page
			return
		}
		t.Rows = rows
		t.DataBytes = data
		t.IndexBytes = indexes
		switch {
		case t.counter == nil:
		case next != nil:
			t.counter.next = next
		case t.partitioned: // the counter has wrapped from 2^64-1 to 0, which the server shows as NULL
			t.counter.next = new(uint64(math.MaxUint64))
		default: // the table has not been used yet
			t.counter.next = new(uint64(1))
		}
	})
}
