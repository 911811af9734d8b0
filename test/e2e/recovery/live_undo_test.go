package recovery

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/google/go-cmp/cmp"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// undo makes a mistake, and reverts it with --partial while clients change the same rows.
//
// The model is independent of when a client's write ran: it starts from the original row, or from
// the mistaken row if the undo has listed the row as skipped, and applies all acknowledged writes.
func (r *round) undo() {
	keys := []string{"PRIMARY KEY (id)", "UNIQUE (id)", "PRIMARY KEY (part, id), UNIQUE (id)", "KEY (id)"}
	key := keys[r.random.IntN(len(keys))]
	rows := []int{20, 300, 3000}[r.random.IntN(3)]
	table := r.schema + ".t"
	r.Logf("%s, %d rows", key, rows)
	r.exec("CREATE TABLE "+table+" (id INT NOT NULL, a INT, b INT, part CHAR(1) NOT NULL DEFAULT 'p', "+key+")", fill(table, 1, rows))
	want := r.records(table)
	mistakes := [][]string{
		{"UPDATE " + table + " SET a = 0"},
		{"UPDATE " + table + " SET a = 0", "UPDATE " + table + " SET b = 1"},
		{"DELETE FROM " + table + " WHERE id % 3 > 0"},
		{fill(table, rows+1, 2*rows), "UPDATE " + table + " SET a = 0 WHERE id % 2 = 0"},
	}
	command := append([]string{"undo", "--partial", "-o", "json"}, r.mistake(table, mistakes[r.random.IntN(len(mistakes))]...)...)
	mistaken := r.records(table)

	w := r.startWriters(table, max(len(want), len(mistaken)), key != "KEY (id)")
	res := r.undoTwice(command)
	w.stop()
	skipped := skippedIDs(r, res)
	for _, id := range skipped {
		if len(w.writes[id]) == 0 {
			r.Errorf("row %d was skipped, although no client has changed it", id)
		}
		delete(want, id)
		if v, ok := mistaken[id]; ok {
			want[id] = v
		}
	}
	w.applyTo(want)
	if diff := cmp.Diff(want, r.records(table), cmp.AllowUnexported(record{})); diff != "" {
		r.Errorf("the table differs from the model:\n%s", diff)
	}
	r.Logf("reverted %d changes, skipped %d; clients changed %d rows", res.Rows, res.Changed, len(w.writes))
}

// undoTwice commits an undo, and checks that the same command then has no effect. Depending on the
// seed, a preview comes first, and the cluster is read-only.
func (r *round) undoTwice(command []string) (res api.UndoResult) {
	if r.seed%8 == 4 {
		defer r.leaveTransactionOpen()()
	}
	if r.seed%4 == 0 {
		r.setReadOnly("on")
		defer r.setReadOnly("off")
	}
	if r.random.IntN(2) == 0 {
		fixture.MustRun(r.T, r.ctx, r.Cluster, command...)
	}
	command = append(command, "--yes")
	fixture.NoError(r.T, json.Unmarshal([]byte(fixture.MustRun(r.T, r.ctx, r.Cluster, command...)), &res))
	var again api.UndoResult
	out, err := r.Cluster.Run(r.ctx, command...)
	if err == nil {
		err = json.Unmarshal([]byte(out), &again)
	}
	refused := res.Changed > 0 && strings.Contains(fmt.Sprint(err), "already partially reverted")
	if !res.Committed || again.Rows > 0 || (err != nil && !refused) {
		r.Errorf("committed: %v; the second run reverts %d changes: %v", res.Committed, again.Rows, err)
	}
	return res
}

// leaveTransactionOpen starts a transaction with a write. An undo in read-only mode must end that
// session, which could otherwise commit while the server is writable. The returned function checks
// that.
func (r *round) leaveTransactionOpen() (check func()) {
	r.exec("CREATE TABLE " + r.schema + ".open (id INT PRIMARY KEY)")
	tx, err := fixture.OpenAs(r.T, r.Nodes[0].RW, r.User, r.Password).BeginTx(r.ctx, nil)
	fixture.NoError(r.T, err)
	_, err = tx.ExecContext(r.ctx, "INSERT "+r.schema+".open VALUES (1)")
	fixture.NoError(r.T, err)
	return func() {
		if tx.Commit() == nil {
			r.Error("a transaction has stayed open during the undo")
		}
	}
}

func (r *round) setReadOnly(mode string) {
	r.phase.Add(1)
	defer r.phase.Add(1)
	fixture.MustRun(r.T, r.ctx, r.Cluster, "read-only", mode)
}

// skippedIDs returns the IDs of the rows that an undo lists as skipped.
func skippedIDs(r *round, res api.UndoResult) (ids []int) {
	add := func(text *string) {
		id, err := strconv.Atoi(*text)
		fixture.NoError(r.T, err)
		ids = append(ids, id)
	}
	for _, s := range res.Steps {
		if !s.Done {
			add(slices.Concat(s.Change.Before, s.Change.After)[0].Value)
		}
	}
	for _, group := range res.MoreSkipped {
		for _, row := range group.Rows {
			add(row[0])
		}
	}
	if len(ids) != res.Changed {
		r.Errorf("%d of %d conflicts are listed", len(ids), res.Changed)
	}
	return ids
}

// write is an acknowledged change of a row. Its value occurs nowhere else.
type write struct {
	kind  byte // 'a' or 'b' for an update of that column, 'i' for an insert, 'd' for a delete
	value int
}

// writers are clients that change random rows of a table. No two of them change the same row.
type writers struct {
	stop func()
	// running is held for reading during each write, so that a test can pause the clients.
	running sync.RWMutex
	mu      sync.Mutex
	writes  map[int][]write // by row ID
}

// startWriters returns once the clients have changed a few rows. They insert rows only if the table
// has a unique key.
func (r *round) startWriters(table string, rows int, unique bool) *writers {
	w := &writers{writes: map[int][]write{}}
	random, value := rand.New(rand.NewPCG(r.seed, 1)), 1_000_000
	w.stop = r.startClients(r.T, func(client int, db *sql.DB) {
		w.running.RLock()
		defer w.running.RUnlock()
		w.mu.Lock()
		value++
		id, next := random.IntN(rows/len(r.Nodes))*len(r.Nodes)+client+1, write{"aabbid"[random.IntN(6)], value}
		inserted := slices.ContainsFunc(w.writes[id], func(x write) bool { return x.kind == 'i' })
		w.mu.Unlock()
		// After an insert and a delete, a row would be as the mistake left it. The result would then
		// depend on whether the undo ran before or after them.
		if (next.kind == 'd' && inserted) || (next.kind == 'i' && !unique) {
			return
		}
		if r.write(r.T, db, next.statement(table, id)) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.writes[id] = append(w.writes[id], next)
		}
	})
	testenv.Eventually(r, "writes to the table", func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		return len(slices.Concat(slices.Collect(maps.Values(w.writes))...)) >= 5
	})
	return w
}

func (x write) statement(table string, id int) string {
	switch x.kind {
	case 'i':
		return fmt.Sprintf("INSERT IGNORE %s (id, a, b) VALUES (%d, %d, %[3]d)", table, id, x.value)
	case 'd':
		return fmt.Sprintf("DELETE FROM %s WHERE id = %d", table, id)
	}
	return fmt.Sprintf("UPDATE %s SET %c = %d WHERE id = %d", table, x.kind, x.value, id)
}

// applyTo applies the acknowledged writes to a model of the table.
func (w *writers) applyTo(rows map[int]record) {
	for id, writes := range w.writes {
		for _, x := range writes {
			switch x.kind {
			case 'a':
				rows[id] = record{x.value, rows[id].b}
			case 'b':
				rows[id] = record{rows[id].a, x.value}
			case 'i':
				rows[id] = record{x.value, x.value}
			case 'd':
				delete(rows, id)
			}
		}
	}
}
