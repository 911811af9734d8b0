package kubernetes

import (
	"context"
	"database/sql"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

const (
	writers    = 4
	writeEvery = 50 * time.Millisecond
)

// load inserts numbered rows through a connection pool, and records which inserts were
// acknowledged.
type load struct {
	db   *sql.DB
	stop func()

	mu           sync.Mutex
	sent, failed int
	acknowledged []int
	last         time.Time
	pause        time.Duration // the longest time between two acknowledgements
}

func startLoad(t *testing.T, db *sql.DB) *load {
	testenv.EventuallyNil(t, "the table", func() error {
		_, err := db.Exec("CREATE DATABASE IF NOT EXISTS d; CREATE TABLE IF NOT EXISTS d.t (id INT PRIMARY KEY)")
		return err
	})
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	l := &load{db: db, last: time.Now(), stop: func() { cancel(); wg.Wait() }}
	t.Cleanup(l.stop)
	for range writers {
		wg.Go(func() {
			for range retry.Every(ctx, writeEvery) {
				l.write()
			}
		})
	}
	return l
}

func (l *load) write() {
	l.mu.Lock()
	l.sent++
	id := l.sent
	l.mu.Unlock()
	_, err := l.db.Exec("INSERT INTO d.t VALUES (?)", id)
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		l.failed++
		return
	}
	l.acknowledged = append(l.acknowledged, id)
	l.pause, l.last = max(l.pause, time.Since(l.last)), time.Now()
}

// step runs a subtest, and waits until the load has completed another write after it. It then
// checks that no acknowledged write is lost.
func (l *load) step(t *testing.T, name string, do func(*testing.T)) {
	passed := t.Run(name, func(t *testing.T) {
		l.mu.Lock()
		l.pause, l.failed = 0, 0
		l.mu.Unlock()
		do(t)
		done := time.Now()
		testenv.Eventually(t, "a write", func() bool {
			l.mu.Lock()
			defer l.mu.Unlock()
			return l.last.After(done)
		})
		l.verify(t, l.db)
		l.mu.Lock()
		defer l.mu.Unlock()
		t.Logf("longest write pause %v, %d failed writes, %d acknowledged so far", l.pause.Round(time.Millisecond), l.failed, len(l.acknowledged))
	})
	if !passed {
		t.FailNow()
	}
}

func (l *load) verify(t *testing.T, db *sql.DB) {
	t.Helper()
	l.mu.Lock()
	want := l.acknowledged
	l.mu.Unlock()
	found := map[int]bool{}
	testenv.EventuallyNil(t, "the rows", func() error {
		rows, err := db.Query("SELECT id FROM d.t")
		if err != nil {
			return err
		}
		defer rows.Close()
		for rows.Next() {
			var id int
			check(t, rows.Scan(&id))
			found[id] = true
		}
		return rows.Err()
	})
	for _, id := range want {
		if !found[id] {
			t.Fatalf("the acknowledged write %d is lost", id)
		}
	}
}
