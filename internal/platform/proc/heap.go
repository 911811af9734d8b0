package proc

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/phxsql/phxsql/internal/platform/retry"
)

const (
	// The heap may grow by its live size between two collections, but by at most maxHeapGrowth bytes, unless
	// that is less than minGCPercent of it.
	maxHeapGrowth = 48 << 20
	minGCPercent  = 25
	// minHeapGrowth makes collections of a small heap rare. Each occupies all processors for milliseconds.
	minHeapGrowth = 24 << 20
)

// LimitHeapGrowth makes the garbage collector run later while the live heap is small, and sooner while it is
// large, until ctx ends. The memory for thousands of sessions would otherwise double. It does nothing if the
// GOGC environment variable is set.
func LimitHeapGrowth(ctx context.Context) {
	if os.Getenv("GOGC") != "" {
		return
	}
	// The ballast counts as live, but its pages are never touched. A high GOGC would also multiply the memory
	// of a sudden large transaction.
	ballast := make([]byte, minHeapGrowth)
	defer runtime.KeepAlive(ballast)
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	current := gcPercent(0)
	for range retry.Every(ctx, time.Second) {
		metrics.Read(live)
		if percent := gcPercent(live[0].Value.Uint64()); percent != current {
			current = percent
			debug.SetGCPercent(percent)
		}
	}
}

// gcPercent returns the value of GOGC for a live heap of the given size. It is a multiple of 5, because a
// change briefly stops all goroutines.
func gcPercent(live uint64) int {
	return max(minGCPercent, int(100*maxHeapGrowth/max(live, maxHeapGrowth))/5*5)
}
