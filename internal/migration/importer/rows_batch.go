package importer

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// batch collects rows to write to the cluster. Most rows go into the chunk copier's buffer for LOAD
// DATA. Rows that the LOAD DATA text format cannot represent are written with INSERT.
type batch struct {
	copier  *chunkCopier
	conn    *sql.Conn
	table   table.Definition
	format  table.LoadFormat
	planner *table.Planner

	buffered    int64 // rows in the chunk copier's buffer
	inserts     []table.Row
	insertBytes int
	warning     string // why the cluster may have stored different values; see chunkCopier.writeRows
}

func (b *batch) add(ctx context.Context, row table.Row) error {
	var ok bool
	if b.copier.buf, ok = b.format.Append(b.copier.buf, row); ok {
		b.buffered++
	} else {
		b.inserts, b.insertBytes = append(b.inserts, row.Clone()), b.insertBytes+row.Size()
	}
	if len(b.copier.buf)+b.insertBytes < b.copier.throttle.batchBytes() && int(b.buffered)+len(b.inserts) < batchRows {
		return nil
	}
	return b.flush(ctx)
}

func (b *batch) flush(ctx context.Context) error {
	if err := b.copier.throttle.wait(ctx, len(b.copier.buf)+b.insertBytes); err != nil {
		return err
	}
	if err := b.load(ctx); err != nil {
		return err
	}
	// The cluster refuses a session variable whose effect the followers could not reproduce; see table.PinnedVariable.
	if err := b.insert(ctx); b.table.HasStoredGenerated() && (errors.Is(err, table.ErrInexact) || wire.HasCode(err, wire.CodeNotSupported)) {
		return hint.Add(err, ComputedColumnHint+"; then run the same command again")
	} else if err != nil {
		return err
	}
	m, rows := b.copier, b.buffered+int64(len(b.inserts))
	m.rows += rows
	m.done.rows.Add(rows)
	m.done.bytes.Add(int64(len(m.buf) + b.insertBytes))
	b.buffered = 0
	b.inserts = nil
	b.insertBytes = 0
	if m.buf = m.buf[:0]; cap(m.buf) > 4*batchBytes {
		m.buf = nil // release the memory of a large row
	}
	return nil
}

// load writes the buffered rows with LOAD DATA LOCAL. That statement does not fail on values that
// it cannot store: it adjusts or skips them, and issues a warning.
func (b *batch) load(ctx context.Context) error {
	if b.buffered == 0 {
		return nil
	}
	res, err := b.conn.ExecContext(ctx, b.format.Statement("Reader::"+b.copier.reader))
	if wire.HasCode(err, wire.CodeLocalFilesDisabled) {
		err = hint.Add(err, "phxsql config set mysqld.local_infile ON")
	}
	if err != nil {
		return err
	}
	warnings, err := table.Strings(ctx, b.conn, "SHOW WARNINGS LIMIT 1")
	if err != nil {
		return err
	}
	if len(warnings) > 0 {
		b.warning = cmp.Or(b.warning, warnings[0][2])
	}
	n, err := res.RowsAffected()
	if err == nil && n != b.buffered {
		err = fmt.Errorf("%w: the cluster stored %d of %d rows: %s", table.ErrInexact, n, b.buffered, b.warning)
	}
	return err
}

func (b *batch) insert(ctx context.Context) error {
	if len(b.inserts) == 0 {
		return nil
	}
	b.warning = cmp.Or(b.warning, "a JSON document or a generated column differs")
	groups, err := b.planner.Plan(ctx, b.conn, b.inserts)
	if err != nil {
		return err
	}
	flush := "FLUSH LOCAL TABLES " + b.table.Name.Quoted()
	for _, g := range groups {
		if err := g.Reopen(ctx, b.conn, b.table, flush); err != nil {
			return err
		}
		if err := g.Write(ctx, b.conn, b.table, table.Insert); err != nil {
			return err
		}
	}
	return table.Group{}.Reopen(ctx, b.conn, b.table, flush)
}
