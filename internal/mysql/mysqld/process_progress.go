package mysqld

import (
	"context"
	"errors"
	"time"

	"github.com/phxsql/phxsql/internal/platform/proc"
)

// ErrNoProgress aborts the start of a server that neither responds nor makes progress.
var ErrNoProgress = errors.New("it does not respond, and has made no progress")

// resourceUsage is the cumulative CPU time and I/O of a process. Crash recovery may take hours, so
// growth of these counters is used as evidence that the recovery is making progress.
type resourceUsage struct {
	busy  time.Duration // CPU time
	bytes uint64        // read and written
}

// progressed reports whether a process has done real work between two samples, that is, has used
// more CPU time or I/O than an idle server. The timers of an idle server use less than 1% of a CPU.
func (e resourceUsage) progressed(before resourceUsage, took time.Duration) bool {
	return e.busy-before.busy > took/50 || e.bytes-before.bytes > 1<<20
}

// usageOf returns the resource usage of a process, or zero if it has exited.
func usageOf(pid int) resourceUsage {
	s, err := proc.StatOf(pid)
	if err != nil {
		return resourceUsage{}
	}
	read, written := proc.IO(pid)
	return resourceUsage{s.Busy, read + written}
}

// WhileWorking returns a context that is canceled with ErrNoProgress once the server has done no work for the given time.
func (s *Server) WhileWorking(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	return withProgressTimeout(ctx, timeout, func() resourceUsage { return usageOf(s.PID()) })
}

// withProgressTimeout returns a context that is canceled once a process has made no progress for
// the given time. It calls sample periodically to get the CPU time and I/O of the process.
func withProgressTimeout(ctx context.Context, timeout time.Duration, sample func() resourceUsage) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		t := time.NewTicker(timeout / 10)
		defer t.Stop()
		last := sample()
		at := time.Now()
		idle := time.Duration(0)
		for {
			select {
			case <-ctx.Done():
				return
			case <-t.C:
			}
			now := sample()
			took := time.Since(at)
			idle += took
			if now.progressed(last, took) {
				idle = 0
			}
			last, at = now, time.Now()
			if idle >= timeout {
				cancel(ErrNoProgress)
				return
			}
		}
	}()
	return ctx, func() { cancel(context.Canceled) }
}
