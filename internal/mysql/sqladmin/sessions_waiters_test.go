package sqladmin

import (
	"context"
	"database/sql"
	"errors"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// A demotion must stop an UPDATE that waits for a row lock, because the lock may move to the next master.
// The UPDATE has called a stored function, after which its state in the process list is NULL.
func TestWaiterNeverGetsTheLockOfAnEndedSession(t *testing.T) {
	t.Parallel()
	s, db := withClient(t)
	sqltest.Exec(t, s, "CREATE TABLE d.w (id INT PRIMARY KEY, v INT)")
	sqltest.Exec(t, s, "INSERT INTO d.w VALUES (1, 0), (2, 0)")
	sqltest.Exec(t, s, "CREATE FUNCTION d.f(n INT) RETURNS INT DETERMINISTIC RETURN (SELECT id FROM d.w WHERE id = n)")
	for name, stop := range map[string]func(ctx context.Context, holder, waiter uint64) error{
		"interrupt": func(ctx context.Context, holder, waiter uint64) error {
			return s.Sessions.InterruptWork(ctx, []uint32{uint32(holder), uint32(waiter)})
		},
		"end": func(ctx context.Context, holder, waiter uint64) error {
			return s.Sessions.EndHolders(ctx, []uint32{uint32(holder), uint32(waiter)})
		},
	} {
		t.Run(name, func(t *testing.T) {
			ctx := sqltest.Context(t)
			tx, err := db.BeginTx(ctx, nil)
			if err != nil {
				t.Fatal(err)
			}
			var holder uint64
			if err := tx.QueryRowContext(ctx, "SELECT CONNECTION_ID() FROM d.w WHERE id = 2 FOR UPDATE").Scan(&holder); err != nil {
				t.Fatal(err)
			}
			ended := make(chan error, 1)
			go func() {
				_, err := db.ExecContext(ctx, "UPDATE d.w SET v = v + d.f(id)")
				ended <- err
			}()
			var waiters []uint64
			testenv.Eventually(t, "the UPDATE waits", func() bool {
				time.Sleep(150 * time.Millisecond) // InnoDB refreshes its list of transactions only after a pause
				waiters, err = s.Sessions.LockWaiters(ctx)
				return err == nil && len(waiters) == 1
			})
			if err := stop(ctx, holder, waiters[0]); err != nil {
				t.Error(err)
			}
			_ = tx.Rollback() // its session may have ended
			if err := <-ended; err == nil || sqltest.Scan[int](t, s, "SELECT SUM(v) FROM d.w FOR SHARE") != 0 {
				t.Errorf("the UPDATE has committed; its error is %v", err)
			}
		})
	}
}

// A holder that runs a statement looks like its waiters in the process list, so no order of kills protects its lock.
func TestWaiterNeverGetsTheLockOfABusySession(t *testing.T) {
	t.Parallel()
	const waiters = 40
	s, db := withClient(t)
	ctx := sqltest.Context(t)
	sqltest.Exec(t, s, "INSERT INTO d.t VALUES (0)")
	db.SetMaxOpenConns(0)
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := tx.ExecContext(ctx, "SELECT a FROM d.t FOR UPDATE"); err != nil {
		t.Fatal(err)
	}
	var clients sync.WaitGroup
	clients.Go(func() {
		_, _ = tx.ExecContext(ctx, "DO BENCHMARK(1e12, 1)") // the kill ends it
	})
	for range waiters {
		clients.Go(func() {
			_, _ = db.ExecContext(ctx, "UPDATE d.t SET a = a + 1") // the table shows the outcome
		})
	}
	var ids []uint32
	testenv.Eventually(t, "all statements run", func() bool {
		ids, err = s.Sessions.Where(ctx, "state = 'Searching rows for update' OR info LIKE 'DO %'")
		return err == nil && len(ids) == waiters+1
	})
	if err := s.Sessions.EndHolders(ctx, ids); err != nil {
		t.Error(err)
	}
	clients.Wait()
	_ = tx.Rollback() // its session has ended
	if updates := sqltest.Scan[int](t, s, "SELECT a FROM d.t FOR SHARE"); updates != 0 {
		t.Errorf("%d waiters have committed", updates)
	}
}

// Sessions that wait for a named lock are not interrupted, so they must end before its idle holder.
func TestWaiterNeverGetsTheNamedLockOfAnEndedSession(t *testing.T) {
	t.Parallel()
	const waiters = 40
	s, db := withClient(t)
	ctx := sqltest.Context(t)
	db.SetMaxOpenConns(0)
	conn, err := db.Conn(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	var holder uint32
	if err := conn.QueryRowContext(ctx, "SELECT CONNECTION_ID() * GET_LOCK('job', 0)").Scan(&holder); err != nil {
		t.Fatal(err)
	}
	var clients sync.WaitGroup
	for range waiters {
		clients.Go(func() {
			_, _ = db.ExecContext(ctx, "INSERT INTO d.t VALUES (GET_LOCK('job', -1))") // the table shows the outcome
		})
	}
	var ids []uint32
	testenv.Eventually(t, "all statements wait", func() bool {
		ids, err = s.Sessions.Where(ctx, "state = 'User lock'")
		return err == nil && len(ids) == waiters
	})
	if err := s.Sessions.EndHolders(ctx, append([]uint32{holder}, ids...)); err != nil {
		t.Error(err)
	}
	clients.Wait()
	if rows := sqltest.Scan[int](t, s, "SELECT COUNT(*) FROM d.t FOR SHARE"); rows != 0 {
		t.Error("a waiter has committed")
	}
}

// In a chain of named locks, the holders wait too, so the process list does not tell which must end first.
func TestWaiterNeverGetsTheNamedLockOfAWaitingSession(t *testing.T) {
	t.Parallel()
	s, db := withClient(t)
	ids, clients := chainNamedLocks(t, s, db)
	if err := s.Sessions.EndHolders(sqltest.Context(t), ids); err != nil {
		t.Error(err)
	}
	clients.Wait()
	if rows := sqltest.Scan[int](t, s, "SELECT COUNT(*) FROM d.t FOR SHARE"); rows != 0 {
		t.Errorf("%d waiters have committed", rows)
	}
}

func TestChainOfNamedLocksIsKeptWithoutTheirInstrument(t *testing.T) {
	t.Parallel()
	s, db := withClient(t)
	sqltest.Exec(t, s, "UPDATE performance_schema.setup_instruments SET enabled = 'NO' WHERE name = 'wait/lock/metadata/sql/mdl'")
	ids, _ := chainNamedLocks(t, s, db)
	if err := s.Sessions.EndHolders(sqltest.Context(t), ids); !errors.Is(err, ErrNotInstrumented) {
		t.Errorf("the error is %v, want %v", err, ErrNotInstrumented)
	}
	if left := sqltest.Scan[int](t, s, "SELECT COUNT(*) FROM information_schema.processlist WHERE state = 'User lock'"); left != len(ids)-1 {
		t.Errorf("%d sessions still wait, want %d", left, len(ids)-1)
	}
}

// chainNamedLocks opens sessions that each hold a named lock. All but one wait for another's lock, to insert a row into d.t.
func chainNamedLocks(t *testing.T, s *Server, db *sql.DB) ([]uint32, *sync.WaitGroup) {
	t.Helper()
	const length = 24 // MySQL takes a chain of 32 for a deadlock
	ctx := t.Context()
	db.SetMaxOpenConns(0)
	conns, ids := make([]*sql.Conn, length), make([]uint32, length)
	for _, link := range rand.New(rand.NewPCG(1, 2)).Perm(length) {
		conn, err := db.Conn(ctx)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		conns[link] = conn
		if err := conn.QueryRowContext(ctx, "SELECT CONNECTION_ID() * GET_LOCK(?, 0)", strconv.Itoa(link)).Scan(&ids[link]); err != nil {
			t.Fatal(err)
		}
	}
	var clients sync.WaitGroup
	for link, conn := range conns[1:] {
		clients.Go(func() {
			_, _ = conn.ExecContext(ctx, "INSERT INTO d.t VALUES (GET_LOCK(?, -1))", strconv.Itoa(link)) // the table shows the outcome
		})
	}
	testenv.Eventually(t, "all statements wait", func() bool {
		waiters, err := s.Sessions.Where(ctx, "state = 'User lock'")
		return err == nil && len(waiters) == length-1
	})
	return ids, &clients
}
