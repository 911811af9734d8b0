package migration

import (
	"context"
	"database/sql"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// Each row of these tables records when it was written, and whether the source server wrote it.
const (
	ledgerTable = "ledger.writes" // written by clients
	ticksTable  = "ledger.ticks"  // written by a scheduled event
)

// settingsTable has one row, which only the operator changes.
const settingsTable = "ledger.settings"

// writeLedger is an application that writes continuously, and records the acknowledged writes.
type writeLedger struct {
	t *testing.T
	// onSource is an SQL condition that is true on the source server.
	onSource string
	ctx      context.Context // canceling it stops the writers
	stop     func()
	writers  sync.WaitGroup
	hurried  atomic.Bool

	mu           sync.Mutex
	next         int64
	acknowledged []int64
	newest       map[string]int64 // ID of the latest acknowledged write, by server address
}

func newWriteLedger(t *testing.T, source *migrationSource) *writeLedger {
	const identity = "SHA2(@@datadir, 256)" // server_uuid cannot be used, because a cluster's port reports the cluster's UUID
	var id string
	if err := source.db.QueryRow("SELECT " + identity).Scan(&id); err != nil {
		t.Fatal(err)
	}
	l := &writeLedger{t: t, onSource: identity + " = '" + id + "'", newest: map[string]int64{}}
	const columns = " on_source BOOL NOT NULL, at DATETIME(6) NOT NULL)"
	if _, err := source.db.Exec("CREATE DATABASE ledger; CREATE TABLE " + ledgerTable + " (id BIGINT PRIMARY KEY," + columns +
		"; CREATE TABLE " + ticksTable + " (id CHAR(36) PRIMARY KEY," + columns +
		"; CREATE TABLE " + settingsTable + " (id INT PRIMARY KEY, value INT); INSERT INTO " + settingsTable + " VALUES (1, 1)" +
		"; CREATE EVENT ledger.tick ON SCHEDULE EVERY 1 SECOND DO INSERT INTO " + ticksTable + " VALUES (UUID(), " + l.onSource + ", UTC_TIMESTAMP(6))" +
		"; CREATE USER ledger IDENTIFIED BY '" + sourcePassword + "'; GRANT SELECT, INSERT ON ledger.* TO ledger"); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	l.ctx, l.stop = ctx, func() { cancel(); l.writers.Wait() }
	t.Cleanup(l.stop)
	return l
}

// write starts a client that writes to an address and ignores errors.
func (l *writeLedger) write(addr string) {
	db := fixture.OpenAs(l.t, addr, "ledger", sourcePassword)
	l.writers.Go(func() {
		tick := 0
		for range retry.Every(l.ctx, 50*time.Millisecond) {
			if tick++; tick%6 != 1 && !l.hurried.Load() {
				continue
			}
			l.mu.Lock()
			l.next++
			id := l.next
			l.mu.Unlock()
			if _, err := db.ExecContext(l.ctx, fmt.Sprintf("INSERT INTO %s VALUES (%d, %s, UTC_TIMESTAMP(6))", ledgerTable, id, l.onSource)); err == nil {
				l.mu.Lock()
				l.acknowledged, l.newest[addr] = append(l.acknowledged, id), id
				l.mu.Unlock()
			}
		}
	})
}

// hurry makes the clients write six times as often, until the returned function is called. Use it
// during a cut-over or a failback.
func (l *writeLedger) hurry() (relax func()) {
	l.hurried.Store(true)
	return func() { l.hurried.Store(false) }
}

// awaitWrite waits until the server at an address acknowledges a write that began after this call.
// It returns the ID of that write.
func (l *writeLedger) awaitWrite(addr string) (id int64) {
	l.t.Helper()
	l.mu.Lock()
	begun := l.next
	l.mu.Unlock()
	testenv.Eventually(l.t, "a write at "+addr, func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		id = l.newest[addr]
		return id > begun
	})
	return id
}

func (l *writeLedger) acknowledgedSoFar() []int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.acknowledged[:len(l.acknowledged):len(l.acknowledged)]
}

// has returns a function that checks whether a server has the write with the given ID.
func (l *writeLedger) has(db *sql.DB, id int64) func() error {
	return func() error {
		return db.QueryRowContext(l.t.Context(), fmt.Sprintf("SELECT id FROM %s WHERE id = %d", ledgerTable, id)).Scan(new(int64))
	}
}

// verify checks that the writable server has every acknowledged write. It also checks how often the
// writes switched between the source server and the cluster, both for the clients and for the
// scheduled event. The parameter handovers is the expected count: 1 after a cut-over, and 2 after a
// failback. A higher count means that both sides accepted writes at the same time.
func (l *writeLedger) verify(db *sql.DB, schedulerOn bool, handovers int) {
	l.t.Helper()
	acknowledged := l.acknowledgedSoFar()
	ids, changes := l.read(db, ledgerTable)
	for _, id := range acknowledged {
		if !ids[fmt.Sprint(id)] {
			l.t.Fatalf("the acknowledged write %d is lost", id)
		}
	}
	if changes != handovers {
		l.t.Fatalf("writes changed sides %d times, want %d", changes, handovers)
	}
	testenv.EventuallyNil(l.t, "the event to run on the writable side", func() error {
		switch _, changes := l.read(db, ticksTable); {
		case changes > handovers, changes > 0 && !schedulerOn:
			l.t.Fatalf("the event changed sides %d times, with %d handovers and the scheduler on: %t", changes, handovers, schedulerOn)
		case changes < handovers && schedulerOn:
			return fmt.Errorf("it has changed sides %d times, want %d", changes, handovers)
		}
		return nil
	})
}

// read returns the IDs in a ledger table. It also counts the handovers, that is, how often one row
// was written by the source server and the next by the cluster, or vice versa. The count assumes
// that the source server writes first.
func (l *writeLedger) read(db *sql.DB, table string) (ids map[string]bool, changes int) {
	l.t.Helper()
	rows, err := db.QueryContext(l.t.Context(), "SELECT id, on_source FROM "+table+" ORDER BY at")
	if err != nil {
		l.t.Fatal(err)
	}
	defer rows.Close()
	ids = map[string]bool{}
	for previous := true; rows.Next(); {
		var id string
		var onSource bool
		if err := rows.Scan(&id, &onSource); err != nil {
			l.t.Fatal(err)
		}
		ids[id] = true
		if onSource != previous {
			changes, previous = changes+1, onSource
		}
	}
	if err := rows.Err(); err != nil {
		l.t.Fatal(err)
	}
	return ids, changes
}
