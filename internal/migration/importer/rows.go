package importer

import (
	"bytes"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/cluster/consistency"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// batchBytes is about how much one transaction brings; a row that is larger has one of its own.
const batchBytes = 4 << 20

// errNoLocalData is the answer to LOAD DATA LOCAL where that is switched off.
const errNoLocalData = 3948

// lostError says that the snapshot of the old server is lost, or a table is not as it was then. Then
// another round begins.
type lostError struct{ error }

func (e *lostError) Unwrap() error { return e.error }

// column is one whose values are copied: all but generated ones, which the cluster computes.
type column struct{ name, kind string }

// read is the expression whose text has the whole value: texts come as the bytes that the table
// has, in its own character set.
func (c column) read() string {
	switch c.kind {
	case "enum", "set", "bit":
		return "CAST(" + sqltext.Name(c.name) + " AS UNSIGNED)"
	case "float":
		return sqltext.Name(c.name) + " + 0E0" // itself it is rounded to six digits
	case "year":
		return "CONCAT(" + sqltext.Name(c.name) + ")" // of the texts 0 and 0000 the first is 2000
	}
	return sqltext.Name(c.name)
}

// write is what makes the column's value of a variable with the text; empty: the text is it.
func (c column) write(variable string) string {
	switch c.kind {
	case "enum", "set", "bit":
		return "CAST(" + variable + " AS UNSIGNED)"
	case "json":
		return "CONVERT(" + variable + " USING utf8mb4)"
	}
	return ""
}

func columnsOf(ctx context.Context, db queryer, t consistency.Table) ([]column, error) {
	rows, err := list(ctx, db, `SELECT column_name, LOWER(data_type) FROM information_schema.columns WHERE table_schema = ? AND table_name = ?
		AND extra NOT LIKE '%STORED GENERATED%' AND extra NOT LIKE '%VIRTUAL GENERATED%' ORDER BY ordinal_position`, t.Schema, t.Name)
	if err != nil {
		return nil, fmt.Errorf("list the columns of %v: %w", t, err)
	}
	var all []column
	for _, r := range rows {
		all = append(all, column{r[0], r[1]})
	}
	return all, nil
}

// table is one whose rows are copied.
type table struct {
	consistency.Table
	columns []column
	fresh   bool // the cluster had no rows of it when the round began
	size    int  // rows of a piece, about
}

// quoted is its name in statements.
func (t *table) quoted() string { return sqltext.Name(t.Schema) + "." + sqltext.Name(t.Name) }

// load is the statement that brings rows from a reader that the driver knows by a name.
func (t *table) load(reader string) string {
	var into, set []string
	for i, c := range t.columns {
		variable := "@c" + strconv.Itoa(i)
		if value := c.write(variable); value != "" {
			into, set = append(into, variable), append(set, sqltext.Name(c.name)+" = "+value)
			continue
		}
		into = append(into, sqltext.Name(c.name))
	}
	q := "LOAD DATA LOCAL INFILE 'Reader::" + reader + "' INTO TABLE " + t.quoted() + " CHARACTER SET binary (" + strings.Join(into, ", ") + ")"
	if len(set) > 0 {
		q += " SET " + strings.Join(set, ", ")
	}
	return q
}

// task is a piece of a table to be copied.
type task struct {
	*table
	piece consistency.Piece
}

// mover copies pieces, one after the other.
type mover struct {
	from   *sql.Conn // of the snapshot
	to     *reconnect.Session
	reader string // the name under which the driver finds what is in buf
	buf    []byte
	verify bool
	done   *counter
	rows   int64 // that the present attempt at a piece has added to done
}

// counter is how much was copied, by all movers.
type counter struct{ rows, bytes, same atomic.Int64 }

// newMover returns one that reads in a session of a snapshot. The caller must close it.
func newMover(from *sql.Conn, to *reconnect.Session, done *counter) *mover {
	m := &mover{from: from, to: to, done: done, reader: fmt.Sprintf("phxsql-%p", to)}
	mysql.RegisterReaderHandler(m.reader, func() io.Reader { return bytes.NewReader(m.buf) })
	return m
}

func (m *mover) close() {
	mysql.DeregisterReaderHandler(m.reader)
	m.to.Close()
}

// copy sees to it that the cluster has the rows of a piece, and no others.
func (m *mover) copy(ctx context.Context, t task) error {
	clean := t.fresh
	m.rows = 0
	err := m.to.Persist(ctx, "copy rows of "+t.String(), func(conn *sql.Conn) error {
		m.done.rows.Add(-m.rows)
		m.rows = 0
		if !clean {
			same, rows, err := t.same(ctx, m.from, conn)
			if err != nil {
				return err
			}
			if same {
				m.done.rows.Add(rows)
				m.done.same.Add(rows)
				return nil
			}
			if err := empty(ctx, conn, t); err != nil {
				return err
			}
		}
		clean = false // whatever comes now may be there at the next attempt
		warning, err := m.fill(ctx, conn, t)
		if err != nil || warning == "" && !m.verify {
			return err
		}
		same, _, err := t.same(ctx, m.from, conn)
		if err == nil && !same {
			err = &mysql.MySQLError{Message: "a row would not be stored as it was: " + warning}
		}
		return err
	})
	if err != nil {
		return err
	}
	return letAlter(ctx, m.from)
}

// empty removes the rows of a piece from the cluster.
func empty(ctx context.Context, conn *sql.Conn, t task) error {
	if len(t.piece.Key) == 0 {
		_, err := conn.ExecContext(ctx, "TRUNCATE TABLE "+t.quoted())
		return err
	}
	where, args := t.piece.Where()
	_, err := conn.ExecContext(ctx, "DELETE FROM "+t.quoted()+" WHERE "+where, args...)
	return err
}

// fill reads the rows of a piece, and writes them in batches. It returns the first warning of the
// cluster: the statement changes what it cannot store.
func (m *mover) fill(ctx context.Context, conn *sql.Conn, t task) (warning string, err error) {
	rows := int64(0)
	m.buf = m.buf[:0]
	flush := func() error {
		if rows == 0 {
			return nil
		}
		w, err := m.flush(ctx, conn, t, rows)
		if warning == "" {
			warning = w
		}
		if m.buf, rows = m.buf[:0], 0; cap(m.buf) > 4*batchBytes {
			m.buf = nil // of a large row
		}
		return err
	}
	err = t.eachRow(ctx, m.from, func(row []driver.Value) error {
		m.buf = appendRow(m.buf, row)
		if rows++; len(m.buf) < batchBytes {
			return nil
		}
		return flush()
	})
	if read := (*readError)(nil); errors.As(err, &read) {
		return warning, &lostError{err}
	}
	if err == nil {
		err = flush()
	}
	return warning, err
}

// flush writes what is in the buffer, in one transaction.
func (m *mover) flush(ctx context.Context, conn *sql.Conn, t task, rows int64) (warning string, err error) {
	res, err := conn.ExecContext(ctx, t.load(m.reader))
	if isRefused(err, errNoLocalData) {
		err = hint.Add(err, "phxsql config set mysqld.local_infile ON")
	}
	if err != nil {
		return "", err
	}
	n, err := res.RowsAffected()
	if err != nil {
		return "", err
	}
	warnings, err := list(ctx, conn, "SHOW WARNINGS LIMIT 1")
	if err != nil {
		return "", err
	}
	if len(warnings) > 0 {
		warning = warnings[0][2]
	}
	if n != rows {
		return warning, &mysql.MySQLError{Message: fmt.Sprintf("the cluster takes %d of %d rows: %s", n, rows, warning)}
	}
	m.rows += rows
	m.done.rows.Add(rows)
	m.done.bytes.Add(int64(len(m.buf)))
	return warning, nil
}

// readError says that rows could not be read.
type readError struct{ error }

func (e *readError) Unwrap() error { return e.error }

// eachRow calls f for each row of the piece. It goes past package sql, whose conversions would take
// longer than all the rest. What f is given is valid until it returns.
func (t task) eachRow(ctx context.Context, conn *sql.Conn, f func([]driver.Value) error) error {
	var read []string
	for _, c := range t.columns {
		read = append(read, c.read())
	}
	where, args := t.piece.Where()
	query := "SELECT " + strings.Join(read, ", ") + " FROM " + t.quoted()
	if len(t.piece.Key) > 0 {
		query += " FORCE INDEX (PRIMARY)"
	}
	if _, err := conn.ExecContext(ctx, "SET SESSION character_set_results = binary"); err != nil {
		return &readError{err}
	}
	named := make([]driver.NamedValue, len(args))
	for i, a := range args {
		named[i] = driver.NamedValue{Ordinal: i + 1, Value: a}
	}
	var mine error
	err := conn.Raw(func(c any) error {
		rows, err := c.(driver.QueryerContext).QueryContext(ctx, query+" WHERE "+where, named)
		if err != nil {
			return err
		}
		defer func() { _ = rows.Close() }()
		for row := make([]driver.Value, len(read)); mine == nil; {
			if err := rows.Next(row); errors.Is(err, io.EOF) {
				return nil
			} else if err != nil {
				return err
			}
			mine = f(row)
		}
		return nil
	})
	if err != nil {
		return &readError{fmt.Errorf("read rows of %v: %w", t, err)}
	}
	return mine
}

// appendRow appends a row as LOAD DATA reads it by default.
func appendRow(b []byte, row []driver.Value) []byte {
	for i, v := range row {
		if i > 0 {
			b = append(b, '\t')
		}
		switch v := v.(type) {
		case nil:
			b = append(b, `\N`...)
		case []byte:
			b = appendText(b, v)
		case string:
			b = appendText(b, []byte(v))
		case int64:
			b = strconv.AppendInt(b, v, 10)
		case uint64:
			b = strconv.AppendUint(b, v, 10)
		case float32:
			b = strconv.AppendFloat(b, float64(v), 'g', -1, 32)
		case float64:
			b = strconv.AppendFloat(b, v, 'g', -1, 64)
		default:
			panic(fmt.Sprintf("importer: the driver returns a %T", v))
		}
	}
	return append(b, '\n')
}

func appendText(b, text []byte) []byte {
	for {
		i := bytes.IndexAny(text, "\\\t\n")
		if i < 0 {
			return append(b, text...)
		}
		b = append(append(b, text[:i]...), '\\')
		switch text[i] {
		case '\t':
			b = append(b, 't')
		case '\n':
			b = append(b, 'n')
		default:
			b = append(b, '\\')
		}
		text = text[i+1:]
	}
}
