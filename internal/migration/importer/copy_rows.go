package importer

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

const (
	// A chunk holds about chunkBytes bytes, but at least minChunkRows and at most maxChunkRows
	// rows.
	minChunkRows, maxChunkRows = 500, 50_000
	chunkBytes                 = 8 << 20
	// resumeChunkRows is the maximum number of rows in a chunk when the copy of a table is resumed.
	// Chunks are smaller in that case, because one changed row causes the whole chunk to be copied
	// again.
	resumeChunkRows = 2000
)

// copyRows copies the rows of all tables. One of the snapshot's sessions splits the tables into
// chunks, while the other sessions copy the chunks. If there is only one session, it splits all
// tables first, and then copies the chunks.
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
			m.skipVirtual = c.o.SkipVirtual
			m.throttle = &c.throttle
			for t := range tasks {
				if err := m.copy(ctx, t); err != nil {
					return c.nameInvalidDocuments(ctx, t, err)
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

// sizes lists the selected tables in copy order. Tables that a snapshot does not cover (non-InnoDB
// tables) come first, and the rest follow by descending size.
func (o *Source) sizes(ctx context.Context, from table.Queryer) ([]catalog.TableStatus, error) {
	tables, err := o.tables(ctx, from)
	slices.SortStableFunc(tables, func(a, b catalog.TableStatus) int {
		switch {
		case a.IsInnoDB() == b.IsInnoDB():
			return cmp.Compare(b.DataBytes, a.DataBytes)
		case a.IsInnoDB():
			return 1
		}
		return -1
	})
	return tables, err
}

// tables describes the selected tables, sorted by name.
func (o *Source) tables(ctx context.Context, from table.Queryer) ([]catalog.TableStatus, error) {
	all, err := catalog.Statuses(ctx, from, migrated)
	if err != nil {
		return nil, fmt.Errorf("examine the source server: %w", err)
	}
	return slices.DeleteFunc(all, func(t catalog.TableStatus) bool {
		return (t.Type != catalog.BaseTable && t.Type != "SYSTEM VERSIONED") || !o.selects(t.Table.Schema, t.Table.Name)
	}), nil
}

// estimate finds the sizes of the snapshot's tables.
func (c *copier) estimate(ctx context.Context, s *snapshot, tables []Object) error {
	listed, err := c.source.sizes(ctx, s.readers[0])
	if err != nil {
		return &snapshotLostError{err}
	}
	c.creates = map[table.Name]string{}
	for _, t := range tables {
		c.creates[t.Qualified()] = t.Text
	}
	c.tables = slices.DeleteFunc(listed, func(t catalog.TableStatus) bool { return c.creates[t.Table] == "" })
	if len(c.tables) != len(tables) {
		return &snapshotLostError{errors.New("a table was dropped or renamed")}
	}
	c.estimatedRows, c.creator.large = 0, map[catalog.ID]bool{}
	for _, t := range c.tables {
		c.estimatedRows += t.Rows
		// Beside live data, no index is deferred: followers would apply nothing else while they build it.
		large := t.Rows >= deferIndexesRows && c.source.Beside == nil
		c.creator.large[catalog.ID{Kind: catalog.Table, Schema: t.Table.Schema, Name: t.Table.Name}] = large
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
		if t.definition.HasStoredGenerated() {
			c.generated = append(c.generated, t.String())
		}
		t.size = chunkRows(s.RowLength, maxChunkRows)
		err = to.Retry(ctx, "look for rows of "+t.String(), func(conn *sql.Conn) error {
			there, err := table.Strings(ctx, conn, "SELECT 1 FROM "+t.quoted()+" LIMIT 1")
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

// chunkRows returns how many rows a chunk should have, given the average row length.
func chunkRows(length, limit int64) int {
	return int(min(max(chunkBytes/max(length, 1), minChunkRows), limit))
}

// split emits all chunks of the table. A table without a suitable key is one chunk.
func (t *sourceTable) split(ctx context.Context, from *Reader, emit func(task) error) error {
	for rest := (table.Range{}); ; {
		var chunk table.Range
		err := from.use(ctx, t.Table, func(ctx context.Context) (err error) {
			if _, chunk, err = table.NextChunk(ctx, from, t.Table, rest, t.size); errors.Is(err, table.ErrNoChunkKey) {
				chunk, err = table.Range{}, nil
			}
			return err
		})
		if err != nil {
			return &snapshotLostError{err}
		}
		if err := emit(task{t, chunk}); err != nil || chunk.Through == nil {
			return err
		}
		rest = chunk.Rest()
	}
}
