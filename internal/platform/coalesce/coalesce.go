// Package coalesce lets concurrent callers share the execution of a query.
package coalesce

import (
	"sync"
	"time"
)

// Queries lets callers that need the same query at the same time share one execution. Queries run
// one at a time. A caller shares only an execution that is still queued, never one that is running.
// The result therefore always comes from a query that began after the call. The zero value is ready
// for use.
type Queries[K comparable, V any] struct {
	// Pause, if set, returns the delay before the next query, given the duration of the previous
	// query.
	Pause func(took time.Duration) time.Duration

	running sync.Mutex
	nextAt  time.Time

	mu      sync.Mutex
	waiting map[K]func() V // queries that have not begun
}

// Get runs the given query function and returns its result. Concurrent callers with the same key
// can share one execution.
func (q *Queries[K, V]) Get(key K, query func() V) V {
	q.mu.Lock()
	result := q.waiting[key]
	if result == nil {
		if q.waiting == nil {
			q.waiting = map[K]func() V{}
		}
		result = sync.OnceValue(func() V { return q.run(key, query) })
		q.waiting[key] = result
	}
	q.mu.Unlock()
	return result()
}

func (q *Queries[K, V]) run(key K, query func() V) V {
	q.running.Lock()
	defer q.running.Unlock()
	time.Sleep(time.Until(q.nextAt))
	q.mu.Lock()
	delete(q.waiting, key)
	q.mu.Unlock()
	began := time.Now()
	result := query()
	if q.Pause != nil {
		q.nextAt = time.Now().Add(q.Pause(time.Since(began)))
	}
	return result
}
