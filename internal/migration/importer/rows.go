package importer

import (
	"bytes"
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/schema"
)

// batchBytes is the approximate size of a transaction that writes copied rows. A larger row is
// written in a transaction by itself.
const batchBytes = 4 << 20

// batchRows limits the number of rows in a transaction. It does not exceed the lowest limit that
// flow.max_transaction_rows can be set to, so that setting never rejects the transaction.
const batchRows = 50_000

// snapshotLostError means that the copy must try again with a new snapshot of the source. Either
// the snapshot is no longer usable, or a table has been altered since it started.
type snapshotLostError struct{ error }

func (e *snapshotLostError) Unwrap() error { return e.error }

// sourceTable is a table whose rows are copied or compared.
type sourceTable struct {
	Table      table.Name
	definition table.Definition // on the source server
	fresh      bool             // true if the table was empty in the cluster when the round began
	size       int              // approximate number of rows in a chunk
	exclusive  sync.Mutex       // held while a chunk is written, if the write must reopen the table; see table.Group.Reopen
}

// describe reads the definition of a table. If the table does not exist, the returned definition
// has no columns.
func describe(ctx context.Context, s table.Session, name table.Name) (*sourceTable, error) {
	d, err := table.Describe(ctx, s, name)
	if errors.Is(err, schema.ErrNotFound) {
		err = nil
	}
	return &sourceTable{Table: name, definition: d}, err
}

func (t *sourceTable) String() string { return t.Table.String() }

func (t *sourceTable) quoted() string { return t.definition.Name.Quoted() }

// task is one chunk of a table to copy or compare.
type task struct {
	*sourceTable
	chunk table.Range
}

// chunkMatches reports whether the chunk has the same rows on the source server and in the cluster.
func (t task) chunkMatches(ctx context.Context, from, conn *sql.Conn) (same bool, rows int64, err error) {
	same, rows, err = t.definition.Matches(ctx, from, t.definition.Name, conn, t.chunk.Filter())
	if errors.Is(err, table.ErrOriginal) {
		err = &snapshotLostError{err}
	}
	return same, rows, err
}

// chunkCopier copies one chunk at a time.
type chunkCopier struct {
	from   *Reader
	to     *reconnect.Session
	reader string // name under which buf is registered with the driver for LOAD DATA LOCAL
	buf    []byte
	done   *counter
	rows   int64 // rows that the current attempt at a chunk has added to the shared counter

	verify, skipVirtual bool // see Options
	throttle            *throttle
}

// counter holds the totals of all chunk copiers.
type counter struct{ rows, bytes, same atomic.Int64 }

// newChunkCopier returns a chunkCopier that the caller must close.
func newChunkCopier(from *Reader, to *reconnect.Session, done *counter) *chunkCopier {
	m := &chunkCopier{from: from, to: to, done: done, throttle: &throttle{}, reader: fmt.Sprintf("phxsql-%p", to)}
	mysql.RegisterReaderHandler(m.reader, func() io.Reader { return bytes.NewReader(m.buf) })
	return m
}

func (m *chunkCopier) close() {
	mysql.DeregisterReaderHandler(m.reader)
	m.to.Close()
}

// copy makes a chunk in the cluster identical to the same chunk in the source's snapshot.
func (m *chunkCopier) copy(ctx context.Context, t task) error {
	if t.definition.UsesDivision() {
		t.exclusive.Lock()
		defer t.exclusive.Unlock()
	}
	clean := t.fresh
	m.rows = 0
	return m.to.Retry(ctx, "copy rows of "+t.String(), func(conn *sql.Conn) error {
		m.done.rows.Add(-m.rows)
		m.rows = 0
		defer func() { clean = false }() // a failed attempt can leave rows behind in the cluster
		return m.from.use(ctx, t.Table, func(ctx context.Context) error {
			if err := m.attempt(ctx, conn, t, clean); err != nil || m.skipVirtual {
				return err
			}
			return t.compareVirtual(ctx, m.from.Conn, conn)
		})
	})
}

// attempt makes one attempt to copy a chunk. If the last argument is true, the cluster is known to
// have no rows in the chunk's key range.
func (m *chunkCopier) attempt(ctx context.Context, conn *sql.Conn, t task, clean bool) error {
	if !clean {
		same, rows, err := t.chunkMatches(ctx, m.from.Conn, conn)
		if err != nil {
			return err
		}
		if same {
			m.done.rows.Add(rows)
			m.done.same.Add(rows)
			return nil
		}
		if err := deleteChunk(ctx, conn, t); err != nil {
			return err
		}
	}
	warning, err := m.writeRows(ctx, conn, t)
	if err != nil || (warning == "" && !m.verify) {
		return err
	}
	same, _, err := t.chunkMatches(ctx, m.from.Conn, conn)
	if err == nil && !same {
		err = fmt.Errorf("%w: %s", table.ErrInexact, cmp.Or(warning, "the checksums differ"))
	}
	return err
}

// deleteChunk removes the rows of a chunk from the cluster.
func deleteChunk(ctx context.Context, conn *sql.Conn, t task) error {
	if len(t.chunk.Key) == 0 {
		_, err := conn.ExecContext(ctx, "TRUNCATE TABLE "+t.quoted())
		return err
	}
	f := t.chunk.Filter()
	for {
		res, err := conn.ExecContext(ctx, fmt.Sprintf("DELETE FROM %s WHERE %s LIMIT %d", t.quoted(), f.Where, batchRows), f.Args...)
		if err != nil {
			return err
		}
		if n, err := res.RowsAffected(); err != nil || n < batchRows {
			return err
		}
	}
}

// writeRows copies the rows of a chunk in batches. If the cluster may have stored values that
// differ from the source's, it returns a warning that says why. The caller must then compare the
// rows.
func (m *chunkCopier) writeRows(ctx context.Context, conn *sql.Conn, t task) (warning string, err error) {
	b := &batch{copier: m, conn: conn, table: t.definition, format: t.definition.LoadFormat(), planner: table.NewPlanner(t.definition)}
	m.buf = m.buf[:0]
	var writeErr error
	err = t.definition.Read(ctx, m.from.Conn, t.chunk.Filter(), func(row table.Row) error {
		writeErr = b.add(ctx, row)
		return writeErr
	})
	switch {
	case writeErr != nil:
		return "", writeErr
	case err != nil:
		return "", &snapshotLostError{fmt.Errorf("read rows of %v: %w", t, err)}
	}
	err = b.flush(ctx)
	if b.warning == "" && slices.ContainsFunc(t.definition.Columns, table.Column.HasAmbiguousMembers) {
		return "the checksums differ, possibly because the source server does not print the members of an ENUM or SET column exactly", err
	}
	return b.warning, err
}
