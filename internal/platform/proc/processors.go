// Package proc reads process statistics from /proc and limits the CPU overhead of the Go runtime.
//
// Adapt adjusts GOMAXPROCS to the load. While a processor is idle, the runtime wakes a thread for
// each goroutine that becomes runnable. The steps of a commit are sequential, so these wakeups gain
// nothing, and cost a lightly loaded agent an eighth of its CPU time. Changing GOMAXPROCS briefly
// stops all goroutines, so changes are infrequent.
package proc

import (
	"context"
	"os"
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/platform/ticks"
)

const (
	lookEvery = 200 * time.Millisecond
	// busy is the part of one processor from which on the process gets all of them, at once.
	busy = 0.5
	// calm is the part below which it gets one, if it has been so for calmLooks in a row.
	calm      = 0.25
	calmLooks = 25
)

// Adapt adapts GOMAXPROCS to the load until ctx ends. It does nothing where the environment sets it.
func Adapt(ctx context.Context) {
	if os.Getenv("GOMAXPROCS") != "" {
		return
	}
	defer runtime.SetDefaultGOMAXPROCS()
	var l load
	used, at := processorTime(), time.Now()
	for range ticks.Every(ctx, lookEvery) {
		u, now := processorTime(), time.Now()
		one := l.one
		l.look(float64(u-used) / float64(now.Sub(at)))
		used, at = u, now
		switch {
		case l.one == one:
		case l.one:
			runtime.GOMAXPROCS(1)
		default:
			runtime.SetDefaultGOMAXPROCS()
		}
	}
}

// load says whether one processor is enough.
type load struct {
	one   bool
	looks int // how often in a row it has been calm
}

// look takes in how many processors were used since the last look.
func (l *load) look(used float64) {
	if used >= calm {
		l.looks = 0
	} else {
		l.looks++
	}
	switch {
	case used >= busy:
		l.one = false
	case l.looks >= calmLooks:
		l.one = true
	}
}

// processorTime is what this process has used so far.
func processorTime() time.Duration {
	var u unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &u); err != nil {
		return 0 // cannot happen: the arguments are valid
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
