package coalesce

import (
	"sync"
	"sync/atomic"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

func TestCoalescedQueriesNeverReturnStaleResults(t *testing.T) {
	var q Queries[int, [2]int64]
	var version, running atomic.Int64
	var callers sync.WaitGroup
	for i := range 16 {
		callers.Go(func() {
			for range 500 {
				key, written := i%2, version.Add(1)
				got := q.Get(key, func() [2]int64 {
					defer running.Add(-1)
					if running.Add(1) > 1 {
						t.Error("two queries run at the same time")
					}
					return [2]int64{int64(key), version.Load()}
				})
				if got[0] != int64(key) || got[1] < written {
					t.Errorf("key %d, version %d: got %v", key, written, got)
				}
			}
		})
	}
	callers.Wait()
	if len(q.waiting) != 0 {
		t.Errorf("%d keys are left", len(q.waiting))
	}
}

func TestConcurrentIdenticalQueriesAreCoalesced(t *testing.T) {
	var q Queries[string, int]
	q.running.Lock() // simulates an earlier query that is still running
	first := make(chan int)
	go func() { first <- q.Get("a", func() int { return 1 }) }()
	joined := make(chan struct{})
	testenv.Eventually(t, "the first caller", func() bool {
		q.mu.Lock()
		defer q.mu.Unlock()
		result := q.waiting["a"]
		if result != nil {
			q.waiting["a"] = func() int { close(joined); return result() }
		}
		return result != nil
	})
	go func() { <-joined; q.running.Unlock() }()
	if second := q.Get("a", func() int { return 2 }); second != 1 || <-first != 1 {
		t.Errorf("the second caller got %d, want the first caller's result", second)
	}
}
