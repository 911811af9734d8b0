package restore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// The rows are inserted in batches, one transaction each. A batch ends when it reaches either of
// these limits.
const (
	batchRows  = 1000
	batchBytes = 1 << 20
)

// tableCopy is a table that is being copied from a restored server into the cluster.
type tableCopy struct {
	source        table.Definition
	status        catalog.TableStatus
	staged, final table.Name
	create        string   // the statement that creates the staged table in the current schema
	copied        int64    // rows committed in the cluster
	warnings      []string // how the definition differs from the original
}

// load creates, fills and verifies the staged tables.
func (s *staging) load(ctx context.Context, source *tableSource, tables []*tableCopy, onProgress func(Progress)) error {
	if err := s.session.Retry(ctx, "start the restore", func(*sql.Conn) error { return s.claim(ctx) }); err != nil {
		return err
	}
	for _, t := range tables {
		if err := s.createTable(ctx, t); err != nil {
			return err
		}
	}
	report := rowProgress(tables, onProgress)
	for _, t := range tables {
		if err := s.fill(ctx, source, t, report); err != nil {
			return fmt.Errorf("copy %v: %w", t.source.Name, err)
		}
		if err := s.verify(ctx, source, t); err != nil {
			return err
		}
	}
	return nil
}

// rowProgress returns a function that reports the copied rows, at most once per second.
func rowProgress(tables []*tableCopy, onProgress func(Progress)) func() {
	last := time.Now()
	return func() {
		if time.Since(last) < time.Second {
			return
		}
		p := Progress{Phase: "table"}
		for _, t := range tables {
			p.Done, p.Total = p.Done+t.copied, p.Total+max(t.copied, t.status.Rows)
		}
		last = time.Now()
		onProgress(p)
	}
}

// fill streams the rows into the staged table in batches.
func (s *staging) fill(ctx context.Context, source *tableSource, t *tableCopy, report func()) error {
	reading, stop := context.WithCancel(ctx)
	defer stop()
	planner := table.NewPlanner(t.source)
	var batch []table.Row
	size := 0
	flush := func() error {
		groups, err := planner.Plan(ctx, source.conn, batch)
		for i := 0; err == nil && i < len(groups); i++ {
			err = s.insert(ctx, t, groups[i])
		}
		if err != nil {
			stop() // cancel the query, or the driver would read all remaining rows
		}
		batch, size = nil, 0
		report()
		return err
	}
	err := t.source.Read(reading, source.rows, table.Filter{}, func(row table.Row) error {
		if batch, size = append(batch, row.Clone()), size+row.Size(); len(batch) < batchRows && size < batchBytes {
			return nil
		}
		return flush()
	})
	if err != nil || len(batch) == 0 {
		return err
	}
	return flush()
}

var errRowCount = errors.New("another session has changed the staged table")

// insert writes a group of rows to the staged table. The rows are written exactly once, even if the
// write is retried after a failover.
func (s *staging) insert(ctx context.Context, t *tableCopy, g table.Group) error {
	target, want := t.source.As(t.staged), t.copied+int64(len(g.Rows))
	err := s.once(ctx, "write rows", func() error {
		// The server reads div_precision_increment only when it opens a table. If a generated
		// column depends on that variable, Reopen closes the table by running this ALTER TABLE,
		// which changes nothing. FLUSH TABLES would also work, but needs a global privilege.
		if err := g.Reopen(ctx, s.session.Conn, target, "ALTER TABLE "+t.staged.Quoted()+" COMMENT = "+sqltext.Text(t.status.Comment)); err != nil {
			return err
		}
		return g.Commit(ctx, s.session.Conn, target)
	}, func() (bool, error) {
		var n int64
		err := s.session.Conn.QueryRowContext(ctx, "SELECT COUNT(*) FROM "+t.staged.Quoted()).Scan(&n)
		if err == nil && n != t.copied && n != want {
			err = errRowCount
		}
		return n == want, err
	})
	if err == nil {
		t.copied = want
	}
	return err
}

// verify compares the checksums of the staged table and the original.
func (s *staging) verify(ctx context.Context, source *tableSource, t *tableCopy) error {
	return s.session.Retry(ctx, "verify "+t.final.String(), func(conn *sql.Conn) error {
		same, _, err := t.source.Matches(ctx, source.conn, t.staged, conn, table.Filter{})
		if err == nil && !same {
			err = hint.Add(fmt.Errorf("the checksum differs from the backup's: %w", table.ErrInexact),
				"restore a whole cluster instead, which copies the data files")
		}
		return err
	})
}
