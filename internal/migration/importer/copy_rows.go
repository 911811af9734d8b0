package importer

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/phxsql/phxsql/internal/cluster/consistency"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

const (
	// A chunk has between minChunkRows and maxChunkRows rows, and about chunkBytes.
	minChunkRows, maxChunkRows = 500, 50_000
	chunkBytes                 = 8 << 20
	// resumeChunkRows limits the chunks of a table that has rows in the cluster, where one changed row
	// causes a whole chunk to be copied again.
	resumeChunkRows = 2000
)

// copyRows copies the rows of all tables. One reader splits the tables into chunks while the others
// copy them. If there is only one reader, it splits first and copies afterward.
func (c *copier) copyRows(ctx context.Context, s *snapshot) error {
	divide := func(ctx context.Context, emit func(task) error) error { return c.splitTables(ctx, s.readers[0], emit) }
	readers := s.readers[1:]
	if len(readers) == 0 {
		var all []task
		if err := divide(ctx, func(t task) error { all = append(all, t); return nil }); err != nil {
			return err
		}
		readers, divide = s.readers, func(_ context.Context, emit func(task) error) (err error) {
			for i := 0; i < len(all) && err == nil; i++ {
				err = emit(all[i])
			}
			return err
		}
	}
	defer c.reportProgress()()
	g, ctx := errgroup.WithContext(ctx)
	tasks := make(chan task, 2*len(readers))
	g.Go(func() error {
		defer close(tasks)
		return divide(ctx, func(t task) error {
			select {
			case tasks <- t:
				return nil
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		})
	})
	for i, from := range readers {
		g.Go(func() error {
			m := newChunkCopier(from, c.to.session(strconv.Itoa(i+1)), &c.done)
			defer m.close()
			m.verify = c.o.Verify
			for t := range tasks {
				if err := m.copy(ctx, t); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return g.Wait()
}

// reportProgress reports the progress every second, until it is stopped.
func (c *copier) reportProgress() (stop func()) {
	done, ended := make(chan struct{}), make(chan struct{})
	report := func() {
		rows := c.done.rows.Load()
		c.o.OnProgress(Progress{Rows: rows, About: max(rows, c.estimatedRows), Bytes: c.done.bytes.Load(), Round: c.round})
	}
	go func() {
		defer close(ended)
		t := time.NewTicker(time.Second)
		defer t.Stop()
		for {
			select {
			case <-t.C:
				report()
			case <-done:
				report()
				return
			}
		}
	}()
	return func() { close(done); <-ended }
}

// tableStats is a table with the server's estimates of its row count, row length and total size.
type tableStats struct {
	consistency.Table
	engine              string
	rows, length, bytes int64
}

func (s tableStats) isInnoDB() bool { return strings.EqualFold(s.engine, "InnoDB") }

// sizes lists the selected tables in copy order: first those that a snapshot does not cover, then
// by descending size.
func (o *Source) sizes(ctx context.Context, from table.Queryer) ([]tableStats, error) {
	rows, err := o.listSelected(ctx, from, `SELECT table_schema, table_name, engine, table_rows, avg_row_length, data_length + index_length
		FROM information_schema.tables WHERE table_type = 'BASE TABLE' AND table_schema NOT IN (`+systemSchemas+`)
		ORDER BY engine = 'InnoDB', data_length DESC, 1, 2`)
	if err != nil {
		return nil, fmt.Errorf("list the tables of the source server: %w", err)
	}
	var all []tableStats
	for _, r := range rows {
		s := tableStats{Table: consistency.Table{Schema: r[0], Name: r[1]}, engine: r[2]}
		for i, n := range []*int64{&s.rows, &s.length, &s.bytes} {
			*n, _ = strconv.ParseInt(r[3+i], 10, 64) // 0 for NULL
		}
		if s.rows > math.MaxInt32 && s.length == 0 {
			s.rows = 0 // InnoDB's estimate has wrapped around below zero
		}
		all = append(all, s)
	}
	return all, nil
}

// estimate finds the sizes of the snapshot's tables.
func (c *copier) estimate(ctx context.Context, s *snapshot, tables []Object) error {
	listed, err := c.source.sizes(ctx, s.readers[0])
	if err != nil {
		return &snapshotLostError{err}
	}
	defined := map[objectID]bool{}
	for _, t := range tables {
		defined[t.id()] = true
	}
	c.tables = slices.DeleteFunc(listed, func(t tableStats) bool { return !defined[objectID{KindTable, t.Schema, t.Name}] })
	if len(c.tables) != len(tables) {
		return &snapshotLostError{errors.New("a table was dropped or renamed")}
	}
	c.estimatedRows, c.creator.large = 0, map[objectID]bool{}
	for _, t := range c.tables {
		c.estimatedRows += t.rows
		c.creator.large[objectID{KindTable, t.Schema, t.Name}] = t.rows >= deferIndexesRows
	}
	return nil
}

// splitTables divides all tables into chunks.
func (c *copier) splitTables(ctx context.Context, from *Reader, emit func(task) error) error {
	to := c.to.session("pieces")
	defer to.Close()
	for _, s := range c.tables {
		t, err := describe(ctx, from, s.Table)
		if err != nil {
			return &snapshotLostError{err}
		}
		c.res.Generated = c.res.Generated || t.definition.HasStoredGenerated()
		t.size = chunkRows(s.length, maxChunkRows)
		err = to.Retry(ctx, "look for rows of "+t.String(), func(conn *sql.Conn) error {
			there, err := list(ctx, conn, "SELECT 1 FROM "+t.quoted()+" LIMIT 1")
			t.fresh = len(there) == 0
			return err
		})
		if err != nil {
			return err
		}
		if !t.fresh {
			t.size = min(t.size, resumeChunkRows)
		}
		if err := t.split(ctx, from, emit); err != nil {
			return err
		}
	}
	return nil
}

// chunkRows returns the number of rows in a chunk, given their average length.
func chunkRows(length, limit int64) int {
	return int(min(max(chunkBytes/max(length, 1), minChunkRows), limit))
}

// split emits all chunks of the table. A table without a suitable key is one chunk.
func (t *sourceTable) split(ctx context.Context, from *Reader, emit func(task) error) error {
	for at := (consistency.Cursor{Table: t.Table}); ; {
		p := consistency.Chunk{Table: t.Table}
		err := from.use(ctx, t.Table, func(ctx context.Context) error {
			next, ok, why, err := consistency.NextOf(ctx, from, at, t.size)
			if ok {
				p = next
			} else if why == "" {
				err = cmp.Or(err, fmt.Errorf("%v no longer exists", t))
			}
			return err
		})
		if err != nil {
			return &snapshotLostError{err}
		}
		if err := emit(task{t, p}); err != nil || p.Through == nil {
			return err
		}
		at.Key, at.After = p.Key, p.Through
	}
}
