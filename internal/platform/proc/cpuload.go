// Package proc reads process statistics from /proc and limits the CPU overhead of the Go runtime.
package proc

import (
	"context"
	"iter"
	"time"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/platform/retry"
)

const sampleInterval = 200 * time.Millisecond

// SampleLoad yields the average number of CPUs that this process has used, for each interval of 200 ms until
// ctx ends.
func SampleLoad(ctx context.Context) iter.Seq[float64] {
	return func(yield func(float64) bool) {
		used, at := processorTime(), time.Now()
		for range retry.Every(ctx, sampleInterval) {
			u, now := processorTime(), time.Now()
			if !yield(float64(u-used) / float64(now.Sub(at))) {
				return
			}
			used, at = u, now
		}
	}
}

// processorTime returns the CPU time that this process has used.
func processorTime() time.Duration {
	var u unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &u); err != nil {
		return 0 // cannot happen: the arguments are valid
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
