package mysqld

import (
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
)

func TestBufferPoolIsResizedInBoundedSteps(t *testing.T) {
	const mib, gib = 1 << 20, 1 << 30
	for _, c := range []struct {
		pool       poolLayout
		want, next int64
	}{
		{poolLayout{size: 128 * mib, chunk: 128 * mib, instances: 1}, 200 * mib, 256 * mib},
		{poolLayout{size: 128 * mib, chunk: 128 * mib, instances: 1}, 64 * gib, gib + 128*mib},
		{poolLayout{size: 256 * mib, chunk: 128 * mib, instances: 1}, 5 * mib, 128 * mib},
		{poolLayout{size: 64 * gib, chunk: 128 * mib, instances: 16}, 8 * gib, 62 * gib},
		{poolLayout{size: 2 * gib, chunk: 128 * mib, instances: 2}, 256 * mib, gib},
	} {
		if got := c.pool.next(c.want); got != c.next {
			t.Errorf("%+v toward %d: the next size is %d, want %d", c.pool, c.want, got, c.next)
		}
	}
}

func TestBufferPoolIsResizedOnlineAndKeptAfterRestart(t *testing.T) {
	testenv.OnlyFull(t)
	const mib = 1 << 20
	s, ctx := startServer(t, testConfig(t)), sqltest.Context(t)
	check := func(want int64) {
		t.Helper()
		var size int64
		const query = `SELECT variable_value * @@innodb_page_size FROM performance_schema.global_status
			WHERE variable_name = 'Innodb_buffer_pool_pages_total'`
		if err := s.QueryRow(ctx, "read the size", "SELECT CAST(("+query+") AS SIGNED)", &size); err != nil || size != want {
			t.Fatalf("the pool has %d bytes, want %d: %v", size, want, err)
		}
	}
	resize := func(bytes int64) PoolState {
		s.Options.SetBufferPool(bytes)
		testenv.Eventually(t, "the resize", func() bool {
			if left, restart, err := s.Options.Apply(ctx); err != nil || restart || len(left) > 0 {
				t.Fatal(left, restart, err)
			}
			return !s.Options.BufferPool().Resizing
		})
		return s.Options.BufferPool()
	}
	if state := resize(90 * mib); state != (PoolState{Wanted: 90 * mib, Size: 96 * mib}) {
		t.Errorf("after growing: %+v", state)
	}
	check(96 * mib)
	if state := resize(16 * mib); state != (PoolState{Wanted: 16 * mib, Size: 32 * mib, NeedsRestart: true}) {
		t.Errorf("after shrinking below one chunk: %+v", state)
	}
	check(32 * mib)
	if err := s.Kill(); err != nil {
		t.Fatal(err)
	}
	sqltest.Start(t, s)
	check(16 * mib)
	if s.Options.BufferPool().NeedsRestart {
		t.Error("another restart is requested")
	}
}
