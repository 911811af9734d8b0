// Package proc reads process statistics from /proc and limits the CPU overhead of the Go runtime.
//
// AdaptGOMAXPROCS saves CPU time by lowering GOMAXPROCS to 1 while the load is low. With a higher
// GOMAXPROCS, the Go runtime wakes an idle thread for each goroutine that becomes runnable. These
// wakeups take an eighth of the CPU time of a lightly loaded agent. They gain nothing, because the
// steps of a commit are sequential. Changing GOMAXPROCS briefly stops all goroutines, so
// AdaptGOMAXPROCS changes it infrequently.
package proc

import (
	"context"
	"iter"
	"os"
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/platform/retry"
)

const (
	sampleInterval = 200 * time.Millisecond
	// busyLoad is the CPU usage, as a fraction of one CPU, at which GOMAXPROCS is immediately
	// raised to all CPUs.
	busyLoad = 0.6
	// idleLoad is the CPU usage, as a fraction of one CPU, below which the process counts as idle.
	// GOMAXPROCS is lowered to 1 after idleSamples consecutive idle samples.
	idleLoad    = 0.45
	idleSamples = 25
)

// AdaptGOMAXPROCS adjusts GOMAXPROCS to the load until ctx ends. It does nothing if the GOMAXPROCS
// environment variable is set.
func AdaptGOMAXPROCS(ctx context.Context) {
	if os.Getenv("GOMAXPROCS") != "" {
		return
	}
	defer runtime.SetDefaultGOMAXPROCS()
	var l load
	for used := range SampleLoad(ctx) {
		one := l.one
		l.observe(used)
		switch {
		case l.one == one:
		case l.one:
			runtime.GOMAXPROCS(1)
		default:
			runtime.SetDefaultGOMAXPROCS()
		}
	}
}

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

// load tracks this process's CPU usage, to decide whether GOMAXPROCS can be 1.
type load struct {
	one     bool
	samples int // consecutive samples below idleLoad
}

// observe records the average number of CPUs used since the last sample.
func (l *load) observe(used float64) {
	if used >= idleLoad {
		l.samples = 0
	} else {
		l.samples++
	}
	switch {
	case used >= busyLoad:
		l.one = false
	case l.samples >= idleSamples:
		l.one = true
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
