package restore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// TableName names a table.
type TableName struct{ Schema, Name string }

func (t TableName) String() string { return t.Schema + "." + t.Name }

func (t TableName) quoted() string { return sqltext.Name(t.Schema) + "." + sqltext.Name(t.Name) }

// Bounds of one transaction; a row that is larger has one of its own.
const (
	batchRows  = 1000
	batchBytes = 1 << 20
	batchArgs  = 60_000 // the protocol has 65,535
)

// column is one whose values are copied: all but generated ones, which the cluster computes.
type column struct{ name, kind string }

// read is the expression whose value the driver hands on without a loss: texts come as the bytes
// that the table has, in its own character set.
func (c column) read() string {
	switch c.kind {
	case "enum", "set", "bit":
		return "CAST(" + sqltext.Name(c.name) + " AS UNSIGNED)"
	case "float":
		return "CAST(" + sqltext.Name(c.name) + " AS DOUBLE)" // itself it is rounded to six digits
	}
	return sqltext.Name(c.name)
}

// write is the place of the value in a statement whose session has the character set binary.
func (c column) write() string {
	if c.kind == "json" {
		return "CONVERT(? USING utf8mb4)"
	}
	return "?"
}

// definition is what a table is made of.
type definition struct {
	create  string // makes it, without foreign keys and triggers, under the loader's name and with its mark
	comment string
	columns []column
	rows    int64 // about
}

// workSchema is where the server aside makes the table's twin.
const workSchema = "phxsql_restoring"

// define reads the definition of a table. The server itself leaves out what belongs to other
// tables, and changes the name: it is told to make a twin.
func define(ctx context.Context, s *sql.Conn, from TableName, as string) (definition, error) {
	var d definition
	var kind string
	var rows sql.NullInt64
	err := s.QueryRowContext(ctx, "SELECT table_type, table_comment, table_rows FROM information_schema.tables WHERE table_schema = ? AND table_name = ?",
		from.Schema, from.Name).Scan(&kind, &d.comment, &rows)
	switch {
	case errors.Is(err, sql.ErrNoRows):
		return d, hint.Add(fmt.Errorf("there was no table %v at this moment", from), "name it as SHOW TABLES did, or another moment")
	case err != nil:
		return d, fmt.Errorf("look for %v: %w", from, err)
	case kind != "BASE TABLE":
		return d, hint.Add(fmt.Errorf("%v is no table, but a %s", from, strings.ToLower(kind)), "name a table that it reads")
	}
	d.rows = rows.Int64
	twin := TableName{workSchema, as}
	for _, q := range []string{
		"CREATE DATABASE IF NOT EXISTS " + workSchema, "DROP TABLE IF EXISTS " + twin.quoted(),
		"CREATE TABLE " + twin.quoted() + " LIKE " + from.quoted(), "ALTER TABLE " + twin.quoted() + " COMMENT = " + sqltext.Text(mark),
	} {
		if _, err := s.ExecContext(ctx, q); err != nil {
			return d, fmt.Errorf("read the definition of %v: %w", from, err)
		}
	}
	if err := s.QueryRowContext(ctx, "SHOW CREATE TABLE "+twin.quoted()).Scan(&kind, &d.create); err != nil {
		return d, fmt.Errorf("read the definition of %v: %w", from, err)
	}
	d.columns, err = columnsOf(ctx, s, from)
	return d, err
}

func columnsOf(ctx context.Context, s *sql.Conn, t TableName) ([]column, error) {
	rows, err := s.QueryContext(ctx, `SELECT column_name, LOWER(data_type) FROM information_schema.columns WHERE table_schema = ? AND table_name = ?
		AND extra NOT LIKE '%STORED GENERATED%' AND extra NOT LIKE '%VIRTUAL GENERATED%' ORDER BY ordinal_position`, t.Schema, t.Name)
	if err != nil {
		return nil, fmt.Errorf("list columns of %v: %w", t, err)
	}
	defer rows.Close() //nolint:errcheck // rows.Err says it
	var list []column
	for rows.Next() {
		var c column
		if err := rows.Scan(&c.name, &c.kind); err != nil {
			return nil, fmt.Errorf("list columns of %v: %w", t, err)
		}
		list = append(list, c)
	}
	return list, rows.Err()
}

// sourceSession is how the server aside is read: it waits for a cluster that changes its master.
var sourceSession = []string{
	"SET SESSION sql_log_bin = 0, time_zone = '+00:00', net_write_timeout = 86400, sql_generate_invisible_primary_key = OFF",
	"SET SESSION sql_mode = " + sqltext.Text(tableMode) + ", show_gipk_in_create_table_and_information_schema = ON",
}

// tableMode lets in what a table may have, such as dates of zeros and the key 0, and refuses
// whatever would be changed on its way.
const tableMode = "STRICT_ALL_TABLES,NO_ENGINE_SUBSTITUTION,NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES"

// Copy brings a table of a server that was restored aside into the cluster, and returns how many
// rows it has. If it fails, nothing is left in the cluster.
func (l *TableLoader) Copy(ctx context.Context, server *mysqld.Server, from TableName, tell func(Progress)) (int64, error) {
	if err := server.Binlog.SetReadOnly(ctx, false); err != nil {
		return 0, err
	}
	s, end, err := server.Session(ctx)
	if err != nil {
		return 0, err
	}
	defer end()
	for _, q := range sourceSession {
		if _, err := s.ExecContext(ctx, q); err != nil {
			return 0, fmt.Errorf("prepare to read %v: %w", from, err)
		}
	}
	d, err := define(ctx, s, from, l.temp.Name)
	if err != nil {
		return 0, err
	}
	if err = l.create(ctx, d); err == nil {
		err = l.fill(ctx, s, from, d, tell)
	}
	if err == nil {
		err = l.finish(ctx, d)
	}
	if err != nil {
		return 0, errors.Join(err, l.giveUp(ctx))
	}
	return l.rows, nil
}

// fill reads the rows in the order of the key, and loads them in batches.
func (l *TableLoader) fill(ctx context.Context, s *sql.Conn, from TableName, d definition, tell func(Progress)) error {
	var read []string
	for _, c := range d.columns {
		read = append(read, c.read())
	}
	if _, err := s.ExecContext(ctx, "SET SESSION character_set_results = binary"); err != nil {
		return fmt.Errorf("read %v: %w", from, err)
	}
	reading, stop := context.WithCancel(ctx)
	rows, err := s.QueryContext(reading, "SELECT "+strings.Join(read, ", ")+" FROM "+from.quoted())
	if err != nil {
		stop()
		return fmt.Errorf("read %v: %w", from, err)
	}
	defer rows.Close() //nolint:errcheck // rows.Err says it
	defer stop()       // else Close would read all that is left
	b := batch{columns: d.columns}
	for told := time.Now(); rows.Next(); {
		if err := b.scan(rows); err != nil {
			return fmt.Errorf("read %v: %w", from, err)
		}
		if !b.full() {
			continue
		}
		if err := l.insert(ctx, &b); err != nil {
			return err
		}
		if time.Since(told) > time.Second {
			told = time.Now()
			tell(Progress{Phase: "table", Done: l.rows, Total: max(l.rows, d.rows)})
		}
	}
	if err := rows.Err(); err != nil {
		return fmt.Errorf("read %v: %w", from, err)
	}
	return l.insert(ctx, &b)
}

// batch is what one transaction brings.
type batch struct {
	columns []column
	args    []any
	rows    int64
	bytes   int
}

func (b *batch) scan(rows *sql.Rows) error {
	at := len(b.args)
	b.args = append(b.args, make([]any, len(b.columns))...)
	into := make([]any, len(b.columns))
	for i := range into {
		into[i] = &b.args[at+i]
	}
	if err := rows.Scan(into...); err != nil {
		return err
	}
	for _, v := range b.args[at:] {
		b.bytes += 8
		if text, ok := v.([]byte); ok {
			b.bytes += len(text)
		}
	}
	b.rows++
	return nil
}

func (b *batch) full() bool {
	return b.rows >= batchRows || b.bytes >= batchBytes || len(b.args)+len(b.columns) > batchArgs
}

// statement inserts the batch into a table.
func (b *batch) statement(t TableName) string {
	var names, values []string
	for _, c := range b.columns {
		names, values = append(names, sqltext.Name(c.name)), append(values, c.write())
	}
	row := "(" + strings.Join(values, ", ") + ")"
	return "INSERT INTO " + t.quoted() + " (" + strings.Join(names, ", ") + ") VALUES " + strings.Repeat(row+", ", int(b.rows)-1) + row
}
