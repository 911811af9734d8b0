package libraries

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// neighborDatabase belongs to another application. Its tables have the names of those of the shop
// and of the migrations.
const neighborDatabase = "neighbor"

// writeInterval is the time between the writes to a table while the master changes and the runs
// end.
const writeInterval = 2 * time.Second

var (
	shopTables     = []string{"customers", "orders", "products"}
	neighborTables = append([]string{"schema_migrations", "ar_internal_metadata", "migrations", "teams"}, shopTables...)
)

func (s store) createNeighbor(t *testing.T) {
	s.exec(t, "CREATE DATABASE "+neighborDatabase)
	for _, name := range neighborTables {
		s.exec(t, fmt.Sprintf(`CREATE TABLE %s.%s (id BIGINT AUTO_INCREMENT PRIMARY KEY, tenant INT NOT NULL,
			name VARCHAR(40) NOT NULL, version INT NOT NULL DEFAULT 1)`, neighborDatabase, name))
	}
}

// writer inserts and updates rows of its own in one table, and knows what the table must then hold.
// Like the programs, it never retries.
type writer struct {
	store
	table     string
	tenant    int  // negative, so that no program has it
	exclusive bool // a paused run may have locked the end of the table
	rows      []writtenRow
}

type writtenRow struct {
	id      int64
	version int
}

func (w *writer) insertion() string {
	return fmt.Sprintf("INSERT INTO %s (tenant, name) VALUES (%d, 'row %d')", w.table, w.tenant, len(w.rows))
}

func (w *writer) insert(ctx context.Context) error {
	result, err := w.db.ExecContext(ctx, w.insertion())
	if err != nil {
		return err
	}
	id, err := result.LastInsertId()
	w.rows = append(w.rows, writtenRow{id, 1})
	return err
}

// update changes the latest row.
func (w *writer) update(ctx context.Context) error {
	row := &w.rows[len(w.rows)-1]
	row.version++
	_, err := w.db.ExecContext(ctx, fmt.Sprintf("UPDATE %s SET version = version + 1 WHERE id = %d", w.table, row.id))
	return err
}

// skipID uses up an ID on the master only, as rollbacks and upserts do in any table that is in use.
func (w *writer) skipID(ctx context.Context) error {
	tx, err := w.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	_, err = tx.ExecContext(ctx, w.insertion())
	return err
}

// check returns an error unless each row has the ID that the writer was told, and all of its
// updates.
func (w *writer) check(ctx context.Context) error {
	var want, got state
	for i, row := range w.rows {
		want = append(want, fmt.Sprintf("%d: row %d, version %d", row.id, i, row.version))
	}
	stored, err := table.Strings(ctx, w.db, fmt.Sprintf("SELECT CONCAT(id, ': ', name, ', version ', version) FROM %s WHERE tenant = %d", w.table, w.tenant))
	if err != nil {
		return err
	}
	got = slices.Concat(stored...)
	slices.Sort(want)
	slices.Sort(got)
	if !slices.Equal(want, got) {
		return fmt.Errorf("WRONG rows:\n%s", difference(want, got))
	}
	return nil
}

// writers are the other writers of a batch.
type writers struct {
	all     []*writer
	stop    chan struct{}
	running sync.WaitGroup
}

// startWriters returns writers for the tables of those runs that use the shop, and for the
// neighbor's. Each has inserted a row, and skipped an ID.
func startWriters(t *testing.T, s store, runs []*serviceRun) *writers {
	ws := &writers{stop: make(chan struct{})}
	seen := map[string]bool{}
	add := func(database string, tables []string, exclusive bool) {
		if seen[database] {
			return
		}
		seen[database] = true
		for _, name := range tables {
			ws.all = append(ws.all, &writer{store: s, table: database + "." + name, tenant: -runs[0].tenant, exclusive: exclusive})
		}
	}
	for _, x := range runs {
		if x.database.data != shop {
			continue
		}
		add(neighborDatabase, neighborTables, false)
		if x.kind != kindMigration {
			add(x.database.name, shopTables, x.kind == kindExclusive)
		}
	}
	t.Cleanup(ws.running.Wait)
	for _, w := range ws.all {
		fixture.NoError(t, w.insert(t.Context()))
		fixture.NoError(t, w.skipID(t.Context()))
	}
	return ws
}

// writeDuringPause commits to each table once all runs have paused, and then keeps writing to the
// shared tables. An insert into an exclusive table would wait for the end of the pause.
func (ws *writers) writeDuringPause(t *testing.T) {
	for _, w := range ws.all {
		fixture.NoError(t, w.update(t.Context()))
		if !w.exclusive {
			fixture.NoError(t, w.insert(t.Context()))
			ws.running.Go(func() { w.report(t, w.keepWriting(t.Context(), ws.stop)) })
		}
	}
}

func (w *writer) keepWriting(ctx context.Context, stop <-chan struct{}) error {
	for {
		if err := w.update(ctx); err != nil {
			return err
		}
		if err := w.insert(ctx); err != nil {
			return err
		}
		select {
		case <-stop:
			return nil
		case <-time.After(writeInterval):
		}
	}
}

// competeForIDs starts an insert into each exclusive table on the new master.
func (ws *writers) competeForIDs(t *testing.T) {
	for _, w := range ws.all {
		if w.exclusive {
			ws.running.Go(func() { w.report(t, w.insert(t.Context())) })
		}
	}
}

// finish stops the writers, and checks their rows.
func (ws *writers) finish(t *testing.T) {
	close(ws.stop)
	ws.running.Wait()
	for _, w := range ws.all {
		w.report(t, w.check(t.Context()))
	}
}

func (w *writer) report(t *testing.T, err error) {
	if err != nil && t.Context().Err() == nil {
		t.Errorf("the other writer of %s: %v", w.table, err)
	}
}
