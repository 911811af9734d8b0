package applier

import (
	"context"
	"database/sql"
	"errors"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/keytest"
	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
)

// A repair on a replica bypasses the binary log and super_read_only. If the repair fails, the
// cleanup statements that it has saved are still executed. If the server is killed during the
// repair, they are executed after the next start.
func TestInterruptedRepairStillRunsCleanupStatements(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	source, replica := pair(t)
	sqltest.Exec(t, source, "CREATE DATABASE d")
	sqltest.Exec(t, source, "CREATE TABLE d.t (id INT PRIMARY KEY)")
	caughtUp(t, source, replica)
	// With this setting, killing the server loses unflushed commits, as a power failure would.
	sqltest.Exec(t, replica, "SET GLOBAL innodb_flush_log_at_trx_commit = 0")
	before, err := replica.Flush(sqltest.Context(t))
	if err != nil {
		t.Fatal(err)
	}
	repair := func(query string, promise []string, outcome error) error {
		return replica.Repairs.Rows(sqltest.Context(t), func(conn *sql.Conn, p SaveCleanup) error {
			if err := p(promise); err != nil {
				return err
			}
			if err := sqladmin.ExecOn(t.Context(), conn, "repair", query); err != nil {
				return err
			}
			return outcome
		})
	}
	if err := repair("INSERT INTO d.t VALUES (1)", nil, nil); err != nil {
		t.Fatal(err)
	}
	interrupted := errors.New("interrupted")
	if err := repair("INSERT INTO d.t VALUES (2)",
		[]string{"REPLACE INTO d.t VALUES (3)", "REPLACE INTO d.t VALUES (4)"}, interrupted); !errors.Is(err, interrupted) {
		t.Errorf("the failure is lost: %v", err)
	}
	if got := sqltest.Scan[string](t, replica, "SELECT GROUP_CONCAT(id ORDER BY id) FROM d.t"); got != "1,2,3,4" {
		t.Errorf("the rows are %s", got)
	}
	if !sqltest.Scan[bool](t, replica, "SELECT @@GLOBAL.super_read_only") || sqltest.Executed(t, replica) != before.String() {
		t.Error("the replica is writable, or has another GTID set")
	}
	checkCanceledWrites(t, replica.Repairs)
	replica.Repairs.Keys = keytest.Open(t, t.TempDir())
	if err := replica.Repairs.savePending([]string{"REPLACE INTO d.t VALUES (5)"}); err != nil {
		t.Fatal(err)
	}
	if stored, err := os.ReadFile(replica.Repairs.pending()); err != nil || strings.Contains(string(stored), "REPLACE INTO") {
		t.Errorf("the stored statements are %s, %v", stored, err)
	}
	if err := replica.Kill(); err != nil {
		t.Fatal(err)
	}
	sqltest.Start(t, replica)
	for range 2 {
		if err := replica.Repairs.Finish(sqltest.Context(t)); err != nil {
			t.Fatal(err)
		}
	}
	if got := sqltest.Scan[string](t, replica, "SELECT GROUP_CONCAT(id ORDER BY id) FROM d.t"); !strings.HasSuffix(got, "4,5") ||
		sqltest.Executed(t, replica) != before.String() {
		t.Errorf("after a kill the rows are %s", got)
	}
	if _, err := os.Stat(replica.Repairs.pending()); err == nil {
		t.Error("the pending statements were not removed")
	}
	if err := source.Repairs.Rows(sqltest.Context(t), func(*sql.Conn, SaveCleanup) error { return nil }); !errors.Is(err, sqladmin.ErrBusy) {
		t.Errorf("a repair on a master: %v", err)
	}
}

// countdownContext is canceled after a given number of calls of Done. The driver calls Done for
// each statement, so a test can cancel an operation at each of its statements.
type countdownContext struct {
	context.Context
	cancel context.CancelFunc
	left   atomic.Int64
}

func (c *countdownContext) Done() <-chan struct{} {
	if c.left.Add(-1) == 0 {
		c.cancel()
	}
	return c.Context.Done()
}

// checkCanceledWrites cancels a local write at each of its statements in turn. Each time,
// super_read_only must be set again afterward.
func checkCanceledWrites(t *testing.T, r *Repairs) {
	t.Helper()
	for name, write := range map[string]func(context.Context) error{
		"local write": func(ctx context.Context) error { return r.local.Write(ctx, func(*sql.Conn) error { return nil }) },
		"repair":      func(ctx context.Context) error { return r.Rows(ctx, func(*sql.Conn, SaveCleanup) error { return nil }) },
	} {
		for calls, canceled := int64(1), true; canceled; calls++ {
			parent, cancel := context.WithCancel(t.Context())
			ctx := &countdownContext{Context: parent, cancel: cancel}
			ctx.left.Store(calls)
			err := write(ctx)
			if canceled = ctx.Err() != nil; !canceled && err != nil {
				t.Errorf("%s: %v", name, err)
			}
			cancel()
			if on, err := r.ReadOnly(t.Context()); err != nil || !on {
				t.Fatalf("%s, canceled at call %d: super_read_only is %v: %v", name, calls, on, err)
			}
		}
	}
}
