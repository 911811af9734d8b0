package sqladmin

import (
	"context"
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
			const unusedID = 1 << 30
			ids := []uint64{holder}
			for n := range uint64(500) { // they take the time of a busy server's other sessions
				ids = append(ids, unusedID+n)
			}
			return s.Sessions.EndWaitersFirst(ctx, append(ids, waiter))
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
