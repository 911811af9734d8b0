package recovery

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// undoSession is a connection pool for the current master.
type undoSession struct {
	*testing.T
	ctx context.Context
	db  *sql.DB
}

func openUndoSession(t *testing.T, ctx context.Context, c *drill.Cluster) undoSession {
	t.Helper()
	if err := c.WaitHealthy(ctx); err != nil {
		t.Fatal(err)
	}
	db, err := c.Open(fixture.Master(t, c, ctx).RW, "")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	return undoSession{t, ctx, db}
}

func (s undoSession) value(query string) (v string) {
	s.Helper()
	if err := s.db.QueryRowContext(s.ctx, query).Scan(&v); err != nil {
		s.Fatalf("%s: %v", query, err)
	}
	return v
}

// exec runs statements and returns their GTIDs.
func (s undoSession) exec(statements ...string) string {
	s.Helper()
	before := s.value("SELECT @@global.gtid_executed")
	for _, q := range statements {
		if _, err := s.db.ExecContext(s.ctx, q); err != nil {
			s.Fatalf("%s: %v", q, err)
		}
	}
	return s.value("SELECT GTID_SUBTRACT(@@global.gtid_executed, '" + before + "')")
}

// TestUndoInterruptedByFailoverIsAppliedOnce starts an undo that affects two tables, and kills the
// master's mysqld after the undo has written the first table. Running the undo again on the new
// master must succeed. A third run, after a switchover, must report that the transactions are
// already reverted.
func TestUndoInterruptedByFailoverIsAppliedOnce(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c, ctx := fixture.Start(t, drill.Options{Extra: fixture.LongLease}), fixture.Timeout(t, 4*time.Minute)
	s := openUndoSession(t, ctx, c)
	s.exec("CREATE DATABASE u", "CREATE TABLE u.keyless (n INT)", "CREATE TABLE u.keyed (id INT PRIMARY KEY, n INT)",
		"INSERT u.keyless VALUES (1), (1)", "INSERT u.keyed VALUES (1, 10)")
	gtids := s.exec("DELETE FROM u.keyless", "UPDATE u.keyed SET n = 0")
	const sum = "SELECT n + (SELECT COUNT(*) FROM u.keyless) FROM u.keyed"

	ended := startBlockedUndo(s, c, gtids)
	old := fixture.Master(t, c, ctx)
	if err := old.KillServer(); err != nil {
		t.Fatal(err)
	}
	if err := <-ended; err == nil {
		t.Fatal("the interrupted undo reports success")
	}
	if err := drill.Eventually(ctx, func() error { return c.MasterBesides(ctx, old) }); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct{ command, output, before string }{
		{"undo --yes " + gtids, "reverted: 3", "0"}, {"switchover", "", "12"}, {"undo --yes " + gtids, "already reverted", "12"}, {"status", "", "12"},
	} {
		if got := openUndoSession(t, ctx, c).value(sum); got != step.before {
			t.Fatalf("before %s: the sum is %s, want %s", step.command, got, step.before)
		}
		if out, err := c.Run(ctx, strings.Fields(step.command)...); err != nil || !strings.Contains(out, step.output) {
			t.Fatalf("%s: %v: %s", step.command, err, out)
		}
	}
	if err := c.Compare(ctx); err != nil {
		t.Fatal(err)
	}
}

// startBlockedUndo starts an undo. It returns once the undo has written u.keyless and is waiting
// for a row lock in u.keyed.
func startBlockedUndo(s undoSession, c *drill.Cluster, gtids string) <-chan error {
	tx, err := s.db.BeginTx(s.ctx, &sql.TxOptions{Isolation: sql.LevelReadUncommitted})
	if err == nil {
		_, err = tx.Exec("SELECT * FROM u.keyed FOR UPDATE")
	}
	if err != nil {
		s.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() {
		_, err := c.Run(s.ctx, "undo", gtids, "--yes")
		ended <- err
	}()
	if err := drill.Eventually(s.ctx, func() error { return tx.QueryRow("SELECT n FROM u.keyless").Scan(new(int)) }); err != nil {
		s.Fatal(err)
	}
	return ended
}

// TestUndoMillionRows undoes changes to a million rows. It checks the agent's peak memory and logs
// the durations.
func TestUndoMillionRows(t *testing.T) {
	testenv.OnlyLong(t)
	c, ctx := fixture.Start(t, drill.Options{Nodes: 1, Extra: fixture.LongLease}), fixture.Timeout(t, 20*time.Minute)
	s := openUndoSession(t, ctx, c)
	s.exec("CREATE DATABASE u")
	for _, key := range []string{"PRIMARY KEY", "NULL"} {
		for _, rows := range []int{250_000, 1_000_000} {
			s.exec("DROP TABLE IF EXISTS u.t", "CREATE TABLE u.t (id INT "+key+", n INT, note VARCHAR(40))", fmt.Sprintf(`INSERT u.t
				WITH RECURSIVE c (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM c WHERE n < 999) `+
				`SELECT a.n * 1000 + b.n, 0, UUID() FROM c a, c b LIMIT %d`, rows))
			gtids := s.exec("UPDATE u.t SET n = 1")
			before, begun := fixture.PeakMemory(c.Nodes[0].PID())>>20, time.Now()
			if out, err := c.Run(ctx, "undo", gtids, "--yes"); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			peak := fixture.PeakMemory(c.Nodes[0].PID()) >> 20
			t.Logf("id %s, %d rows: %v; peak RSS %d MiB, before %d MiB", key, rows, time.Since(begun), peak, before)
			if got := s.value("SELECT COUNT(*) - SUM(n) FROM u.t"); got != fmt.Sprint(rows) || peak == 0 || peak >= fixture.AgentMemory>>20 {
				t.Errorf("%s of %d rows are reverted with a peak RSS of %d MiB", got, rows, peak)
			}
		}
	}
}
