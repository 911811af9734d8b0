package replication

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// An ALTER TABLE adds a column with DEFAULT (WEEK(day)). The followers compute different values
// than the master, so their rows need a repair. The repair must not wait for a consistency check
// that is already running. After a switchover, the table must still have the values that the old
// master computed.
func TestAuditWithDDL(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Extra: fixture.LongLease + "[switchover]\ndrain = \"5s\"\n[audit]\nrate = 100\n"})
	ctx := fixture.Timeout(t, 5*time.Minute)
	statements := []string{"CREATE DATABASE shop", "CREATE TABLE shop.a_long_check (id INT PRIMARY KEY) " +
		"WITH RECURSIVE n AS (SELECT 0 i UNION ALL SELECT i + 1 FROM n WHERE i < 99) SELECT a.i * 100 + b.i id FROM n a, n b"}
	for _, name := range []string{"before_switchover", "during_drain"} {
		statements = append(statements, "CREATE TABLE shop."+name+" (id INT PRIMARY KEY, day DATE)",
			"INSERT INTO shop."+name+" WITH RECURSIVE n AS (SELECT 1 i UNION ALL SELECT i + 1 FROM n WHERE i < 900) "+
				"SELECT i, '2026-07-01' + INTERVAL i DAY FROM n")
	}
	if err := c.Exec(ctx, statements...); err != nil {
		t.Fatal(err)
	}

	m := fixture.Master(t, c, ctx)
	ddl := weekSession(t, ctx, c, m)
	go c.Run(ctx, "check-consistency") //nolint:errcheck // the switchover interrupts this command
	testenv.Eventually(t, "the check reads a table", func() bool {
		return queryIsTrue(ctx, ddl, `SELECT COUNT(*) FROM performance_schema.events_statements_summary_by_digest WHERE digest_text LIKE '%BIT\\_XOR%'`)
	})
	execAll(t, ctx, ddl, "ALTER TABLE shop.before_switchover ADD w INT DEFAULT (WEEK(day))")
	if _, err := c.Run(ctx, "switchover"); err != nil {
		t.Fatal(err)
	}
	checkWeekValues(t, ctx, c, "before_switchover")

	m = fixture.Master(t, c, ctx)
	ddl, blocker := weekSession(t, ctx, c, m), weekSession(t, ctx, c, m)
	execAll(t, ctx, blocker, "BEGIN", "SELECT 1 FROM shop.during_drain LIMIT 1")
	done := make(chan error, 2)
	go func() {
		_, err := ddl.ExecContext(ctx, "ALTER TABLE shop.during_drain ADD w INT DEFAULT (WEEK(day))")
		done <- err
	}()
	testenv.Eventually(t, "the ALTER TABLE waits", func() bool {
		return queryIsTrue(ctx, blocker, "SELECT COUNT(*) FROM performance_schema.metadata_locks WHERE lock_status = 'PENDING' AND lock_type = 'EXCLUSIVE'")
	})
	waiting := fixture.WatchLog(m, "switchover waits for long operations")
	go func() {
		_, err := c.Run(ctx, "switchover")
		done <- err
	}()
	testenv.EventuallyNil(t, "the switchover waits for the sessions", waiting)
	execAll(t, ctx, blocker, "COMMIT")
	for range 2 {
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
	if fixture.Master(t, c, ctx) == m {
		t.Error("the master has not changed")
	}
	checkWeekValues(t, ctx, c, "during_drain")

	fixture.AwaitEqualData(t, c, ctx)
	list, err := fixture.Events(ctx, c, m)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range list {
		if e.Kind == events.Diverged || e.Kind == events.Rebuilt {
			t.Errorf("a node is rebuilt: %s", e.Line())
		}
	}
}

// weekSession returns a session with default_week_format = 3. MySQL does not log that variable, so
// WEEK() in the session's DDL gives different results on the master and on the followers.
func weekSession(t *testing.T, ctx context.Context, c *drill.Cluster, n *drill.Node) *sql.Conn {
	t.Helper()
	db, err := c.Open(n.RW, "")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	conn, err := db.Conn(ctx)
	if err != nil {
		t.Fatal(err)
	}
	execAll(t, ctx, conn, "SET default_week_format = 3")
	return conn
}

func checkWeekValues(t *testing.T, ctx context.Context, c *drill.Cluster, table string) {
	t.Helper()
	changed := fixture.MySQLClient(t, ctx, c, c.Nodes[0].RW, fmt.Sprintf("SELECT COUNT(*) FROM shop.%s WHERE w <> WEEK(day, 3)", table))
	if changed = strings.TrimSpace(changed); changed != "0" {
		t.Errorf("the switchover has changed %s rows of %s", changed, table)
	}
}

func execAll(t *testing.T, ctx context.Context, conn *sql.Conn, statements ...string) {
	t.Helper()
	for _, s := range statements {
		if _, err := conn.ExecContext(ctx, s); err != nil {
			t.Fatalf("%s: %v", s, err)
		}
	}
}

// queryIsTrue reports whether a query returns a number above zero.
func queryIsTrue(ctx context.Context, conn *sql.Conn, query string) bool {
	var n int
	return conn.QueryRowContext(ctx, query).Scan(&n) == nil && n > 0
}
