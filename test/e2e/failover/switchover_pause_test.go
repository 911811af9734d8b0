package failover

import (
	"context"
	"database/sql"
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// commitGaps tracks the longest time without a commit by any client.
type commitGaps struct {
	mu      sync.Mutex
	last    time.Time
	longest time.Duration
}

func (c *commitGaps) note() {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	c.longest, c.last = max(c.longest, now.Sub(c.last)), now
}

// lap starts a new measurement, and returns the longest gap between commits in the previous
// measurement.
func (c *commitGaps) lap() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	longest := c.longest
	c.longest = 0
	return longest
}

// since returns an error unless some client has committed after time t.
func (c *commitGaps) since(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.last.After(t) {
		return errors.New("nobody commits")
	}
	return nil
}

// startCommits starts clients, spread over all nodes, that commit small transactions sequentially
// until stop is called or the test ends.
func startCommits(t *testing.T, c *drill.Cluster, clients int) (w *commitGaps, stop func()) {
	t.Helper()
	w = &commitGaps{last: time.Now()}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	for i := range clients {
		db, err := c.Open(c.Nodes[i%len(c.Nodes)].RW, "pause")
		if err != nil {
			t.Fatal(err)
		}
		db.SetMaxOpenConns(1)
		wg.Go(func() {
			defer db.Close()
			for ctx.Err() == nil {
				if _, err := db.ExecContext(ctx, "INSERT INTO t (v) VALUES (REPEAT('x', 80))"); err == nil {
					w.note()
				}
			}
		})
	}
	stop = func() { cancel(); wg.Wait() }
	t.Cleanup(stop)
	return w, stop
}

// startPool is like startCommits, but the clients share one connection pool with TLS, and each
// transaction has several prepared statements.
func startPool(t *testing.T, c *drill.Cluster, clients int) (w *commitGaps, stop func()) {
	t.Helper()
	db, err := c.Open(c.Nodes[0].RW, "pause", func(cfg *mysql.Config) { cfg.TLSConfig = "skip-verify" })
	if err != nil {
		t.Fatal(err)
	}
	w = &commitGaps{last: time.Now()}
	var stopped atomic.Bool
	var wg sync.WaitGroup
	for range clients {
		wg.Go(func() {
			for !stopped.Load() {
				if err := insertThreeRows(db); err != nil {
					t.Error(err)
					return
				}
				w.note()
			}
		})
	}
	stop = func() { stopped.Store(true); wg.Wait(); db.Close() }
	t.Cleanup(stop)
	return w, stop
}

func insertThreeRows(db *sql.DB) error {
	tx, err := db.Begin()
	if err != nil {
		return err
	}
	defer tx.Rollback()
	for i := range 3 {
		if _, err := tx.Exec("INSERT INTO t (v) VALUES (?)", i); err != nil {
			return err
		}
	}
	return tx.Commit()
}

// TestSwitchoverPause measures the pause in commits during a planned switchover, and prints its
// median, 90th percentile and maximum. It runs with a pool of 12 connections, and with 16 and 64
// separate clients. It asserts nothing. PHX_SWITCHOVERS sets the number of switchovers (default
// 50).
func TestSwitchoverPause(t *testing.T) {
	testenv.OnlyLong(t)
	times := 50
	if text := os.Getenv("PHX_SWITCHOVERS"); text != "" {
		var err error
		if times, err = strconv.Atoi(text); err != nil || times < 10 {
			t.Fatalf("PHX_SWITCHOVERS is %q, want a number of at least 10", text)
		}
	}
	c := fixture.Start(t, drill.Options{})
	ctx := fixture.Timeout(t, 20*time.Minute)
	if err := c.Exec(ctx, "CREATE DATABASE pause", "CREATE TABLE pause.t (id BIGINT PRIMARY KEY AUTO_INCREMENT, v VARCHAR(100))"); err != nil {
		t.Fatal(err)
	}
	fixture.AwaitTimeZones(t, c) // otherwise each switchover would interrupt and restart the loading of the time zone tables
	for _, clients := range []int{12, 16, 64} {
		startLoad := startCommits
		if clients == 12 {
			startLoad = startPool
		}
		w, stop := startLoad(t, c, clients)
		var pauses []time.Duration
		refused := 0
		for len(pauses) < times {
			if err := c.WaitServing(ctx); err != nil {
				t.Fatal(err)
			}
			master, err := c.Master(ctx)
			if err != nil {
				t.Fatal(err)
			}
			w.lap()
			_, err = c.Run(ctx, "switchover", "--to", strconv.Itoa(fixture.OtherNode(c, master).ID))
			if err != nil && strings.Contains(err.Error(), "has not executed enough") && refused < times/5 {
				// Tolerate a refused switchover. On a busy machine, the followers cannot keep up
				// with the clients' writes, so the refusal is correct.
				refused++
				stop()
				fixture.RequireConverged(t, c)
				w, stop = startLoad(t, c, clients)
				continue
			}
			if err != nil {
				t.Fatal(err)
			}
			done := time.Now()
			if err := drill.Eventually(ctx, func() error { return w.since(done) }); err != nil {
				t.Fatal(err)
			}
			pauses = append(pauses, w.lap())
		}
		stop()
		slices.Sort(pauses)
		t.Logf("%d clients: median %v, p90 %v, longest %v; %d refused for replication lag",
			clients, pauses[times/2], pauses[times*9/10-1], pauses[times-1], refused)
	}
}
