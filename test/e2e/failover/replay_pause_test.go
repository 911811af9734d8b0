package failover

import (
	"context"
	"database/sql"
	"flag"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var replayRounds = flag.Int("replay-rounds", 0, "pairs of failovers in TestWritePauseWithReplay")

const (
	replayWriters = 64
	// thinkTime precedes each statement in a transaction, so that nearly all writers have one open at the fault.
	thinkTime = 25 * time.Millisecond
)

// TestWritePauseWithReplay is a benchmark. It kills the master's mysqld with replay off and on in turn.
func TestWritePauseWithReplay(t *testing.T) {
	if *replayRounds == 0 {
		testenv.RunBy(t, "bench NAME=replay")
	}
	c := fixture.Start(t, drill.Options{})
	fixture.NoError(t, c.Exec(t.Context(), "CREATE DATABASE pause", "CREATE TABLE pause.stock (id INT PRIMARY KEY, n INT DEFAULT 0)",
		"INSERT INTO pause.stock (id) "+fixture.Sequence(1), "CREATE TABLE pause.orders (id INT AUTO_INCREMENT PRIMARY KEY, item INT)"))
	settings := []string{"false", "true"}
	pauses, failed := map[string][]time.Duration{}, map[string]int64{}
	for range *replayRounds {
		for _, setting := range settings {
			fixture.MustRun(t, t.Context(), c, "config", "set", "proxy.replay_transactions", setting)
			pause, failures := measureWriters(t, c)
			pauses[setting] = append(pauses[setting], pause)
			failed[setting] += failures
		}
	}
	fmt.Println("| replay | write pause, median | maximum | ratio of the medians | failed transactions |\n| --- | --- | --- | --- | --- |")
	for _, setting := range settings {
		p := pauses[setting]
		slices.Sort(p)
		median, without := p[len(p)/2].Seconds(), pauses["false"][len(p)/2].Seconds()
		fmt.Printf("| %s | %.2f s | %.2f s | %.2f | %d |\n", setting, median, slices.Max(p).Seconds(), median/without, failed[setting])
	}
}

// measureWriters injects one fault. It returns the median of the writers' longest waits for a statement.
func measureWriters(t *testing.T, c *drill.Cluster) (pause time.Duration, failures int64) {
	ctx := fixture.Timeout(t, 2*time.Minute)
	running, stop := context.WithCancel(ctx)
	defer stop()
	writers := make([]pausedWriter, replayWriters)
	var group sync.WaitGroup
	for i := range writers {
		db, err := c.Open(c.Nodes[i%len(c.Nodes)].RW, "pause")
		fixture.NoError(t, err)
		defer db.Close()
		conn, err := db.Conn(ctx)
		fixture.NoError(t, err)
		defer conn.Close()
		group.Go(func() {
			for running.Err() == nil {
				writers[i].order(ctx, conn, i)
			}
		})
	}
	awaitCommits(t, writers, 12)
	old := fixture.Master(t, c, ctx)
	fixture.NoError(t, drill.KillMasterServer.Inject(ctx, c, old))
	awaitCommits(t, writers, 3)
	stop()
	group.Wait()
	fixture.NoError(t, c.WaitServing(ctx))
	var waits []time.Duration
	for i := range writers {
		waits = append(waits, writers[i].longest)
		failures += writers[i].failures
	}
	slices.Sort(waits)
	return waits[len(waits)/2], failures
}

type pausedWriter struct {
	commits  atomic.Int64
	failures int64
	longest  time.Duration
}

func (w *pausedWriter) order(ctx context.Context, conn *sql.Conn, item int) {
	for _, text := range []string{
		"BEGIN", fmt.Sprint("SELECT n FROM stock WHERE id = ", item), fmt.Sprint("INSERT INTO orders SET item = ", item),
		fmt.Sprint("UPDATE stock SET n = n + 1 WHERE id = ", item), "COMMIT",
	} {
		if text != "BEGIN" && retry.Sleep(ctx, thinkTime) != nil {
			return
		}
		began := time.Now()
		_, err := conn.ExecContext(ctx, text)
		w.longest = max(w.longest, time.Since(began))
		if err != nil {
			w.failures++
			return
		}
	}
	w.commits.Add(1)
}

// awaitCommits waits until each writer has committed the given number of further transactions.
func awaitCommits(t *testing.T, writers []pausedWriter, count int64) {
	for i := range writers {
		writers[i].commits.Store(0)
	}
	for i := range writers {
		testenv.Eventually(t, "the writer's commits", func() bool { return writers[i].commits.Load() >= count })
	}
}
