package failover

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// crashingQuery runs for minutes, unless its parameter excludes all rows.
const crashingQuery = "SELECT COUNT(*) AS fatal FROM crash.t a, crash.t b, crash.t c, crash.t d WHERE a.id < ? AND a.id + b.id + c.id <> d.id"

// A statement crashes a follower through the splitting port, and then the master. It is not repeated, 'phxsql why' names it,
// and a rule refuses it until that expires.
func TestCrashingStatementIsRefused(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Split: true, Extra: fixture.LongLease})
	ctx := fixture.Timeout(t, 3*time.Minute)
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE crash", "CREATE TABLE crash.t (id INT PRIMARY KEY)",
		"INSERT INTO crash.t WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 900) SELECT i FROM n"))
	fixture.MustRun(t, ctx, c, "config", "set", "proxy.refuse_crashing_for", "8s")
	open := func(addr string) *sql.DB {
		db, err := c.Open(addr, "")
		fixture.NoError(t, err)
		t.Cleanup(func() { db.Close() })
		return db
	}
	entry := fixture.SomeFollower(t, c)
	db := open(entry.RW)
	fixture.AwaitEqualData(t, c, ctx)
	crashWithQuery(t, ctx, c, open(entry.Split))
	fixture.NoError(t, c.WaitHealthy(ctx))
	second := crashWithQuery(t, ctx, c, db)
	if _, err := db.ExecContext(ctx, crashingQuery, 0); !wire.HasCode(err, 1226) {
		t.Fatalf("after two crashes: %v", err)
	}
	if status := fixture.MustRun(t, ctx, c, "status"); !strings.Contains(status, "phxsql rule remove crash-") {
		t.Errorf("the status does not name the rule:\n%s", status)
	}
	awaitFailoverReport(t, c, second, func(r events.FailoverReport) error {
		if text := r.Text(); !strings.Contains(text, "SIGSEGV") || !strings.Contains(text, "statement "+crashingQuery) || strings.Contains(text, "41111111") {
			return fmt.Errorf("the report is:\n%s", text)
		}
		return nil
	})
	fixture.NoError(t, drill.Eventually(ctx, func() error {
		_, err := db.ExecContext(ctx, crashingQuery, 0)
		return err
	}))
}

// crashWithQuery sends crashingQuery, crashes the thread that runs it, and returns that thread's node.
func crashWithQuery(t *testing.T, ctx context.Context, c *drill.Cluster, db *sql.DB) (crashed *drill.Node) {
	t.Helper()
	prepared, err := db.PrepareContext(ctx, crashingQuery)
	fixture.NoError(t, err)
	defer prepared.Close()
	done := make(chan error, 1)
	go func() {
		_, err := prepared.ExecContext(ctx, 41111111)
		done <- err
	}()
	servers := map[*drill.Node]*sql.DB{}
	for _, n := range c.Nodes {
		servers[n] = fixture.OpenSocket(t, n)
	}
	var thread int
	testenv.Eventually(t, "the query runs", func() bool {
		const find = "SELECT thread_os_id FROM performance_schema.threads " +
			"WHERE processlist_info LIKE 'SELECT COUNT(*) AS fatal%' AND processlist_state = 'executing'"
		for n, server := range servers {
			if server.QueryRowContext(ctx, find).Scan(&thread) == nil {
				crashed = n
			}
		}
		return crashed != nil
	})
	pid, err := crashed.ServerPID()
	fixture.NoError(t, err)
	fixture.NoError(t, syscall.Tgkill(pid, thread, syscall.SIGSEGV))
	if err := <-done; !wire.HasCode(err, 1317) {
		t.Fatalf("the query that has crashed node %d: %v", crashed.ID, err)
	}
	return crashed
}
