package mysqld

import (
	"context"
	"errors"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

func TestLocalCloneIsThrottled(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	s := startServer(t, testConfig(t))
	sqltest.SetWritable(t, s, true)
	sqltest.Exec(t, s, "CREATE DATABASE d")
	sqltest.Exec(t, s, "CREATE TABLE d.t (id INT PRIMARY KEY, b LONGBLOB)")
	sqltest.Exec(t, s, "INSERT INTO d.t VALUES (1, REPEAT('x', 8 << 20))")
	sqltest.SetWritable(t, s, false)
	dir := filepath.Join(t.TempDir(), "clone")
	var admitted atomic.Int64
	for step := range int64(20) { // a canceled clone must not block the next one
		admitted.Store(0)
		ctx, cancel := context.WithCancel(sqltest.Context(t))
		err := s.Clones.CloneLocal(ctx, dir, Throttle{Wait: func(n int) {
			if admitted.Add(int64(n)) > step*step*step<<10 {
				cancel()
			}
		}})
		if ctx.Err() == nil || !errors.Is(err, context.Canceled) {
			t.Errorf("a canceled clone: %v", err)
		}
		cancel()
	}

	admitted.Store(0)
	count := Throttle{Rate: 1 << 30, Wait: func(n int) { admitted.Add(int64(n)) }}
	second := testConfig(t)
	if err := s.Clones.CopyTo(second, func(dir string) error { return s.Clones.CloneLocal(sqltest.Context(t), dir, count) }); err != nil {
		t.Fatal(err)
	}
	if size, _ := dirSize(second.path(dataName)); admitted.Load() < size*9/10 {
		t.Errorf("the throttle has admitted %d of %d bytes", admitted.Load(), size)
	}
	other, err := Open(second)
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	sqltest.Start(t, other)
	if n := sqltest.Scan[int](t, other, "SELECT LENGTH(b) FROM d.t"); n != 8<<20 || sqltest.Executed(t, other) != sqltest.Executed(t, s) {
		t.Errorf("the clone has a value of %d bytes, and has executed %s", n, sqltest.Executed(t, other))
	}

	sqltest.Exec(t, s, "SET GLOBAL max_allowed_packet = 1048576")
	if err := s.Clones.CloneLocal(sqltest.Context(t), dir, count); err != nil {
		t.Errorf("a server that cannot be a donor: %v", err)
	}
	if n := sqltest.Scan[int](t, s, "SELECT @@clone_max_data_bandwidth"); n != 0 {
		t.Errorf("the limit %d is left", n)
	}

	admitted.Store(0)
	ended := make(chan error, 1)
	go func() {
		ended <- other.Clones.CloneLocal(t.Context(), dir, Throttle{Wait: func(n int) {
			admitted.Add(int64(n))
			_ = retry.Sleep(t.Context(), time.Duration(n)*time.Microsecond)
		}})
	}()
	testenv.Eventually(t, "a slow clone", func() bool { return admitted.Load() > 256<<10 })
	if err := other.Shutdown(sqltest.Context(t)); err != nil || <-ended == nil {
		t.Errorf("a shutdown does not end the clone: %v", err)
	}
}
