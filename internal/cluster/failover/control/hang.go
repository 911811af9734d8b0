package control

import (
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/proc"
)

// A stalled server is not always hung. It may be overloaded, short of CPU time, or waiting for a
// disk. A restart would then only add a crash recovery. The node therefore observes a stalled
// server for a period, and restarts it only if it has done no work in that time. The period is
// twice the node's probation, so it doubles with each recurrence.

// idlePercent is the share of one CPU up to which a server counts as idle. Its timers use about 1%.
const idlePercent = 2

// diskProblems are the problems during which a restart cannot help.
var diskProblems = []string{problem.DataStalled, problem.DataDiskFull, problem.DataDiskFails, problem.LogStalled, problem.LogDiskFull}

// hangWatch is the current period of observation of a stalled server.
type hangWatch struct {
	begun  bool
	lasted time.Duration
	busy   time.Duration // the CPU time that the server had used at the beginning
	hung   bool
}

// watchStall sets h.hang.hung once a stalled server must be restarted. Until then, the hint of the
// problem says what the node waits for.
func (h *healthState) watchStall(o *Options, passed time.Duration) {
	i := slices.IndexFunc(h.list, func(p decide.Problem) bool { return p.Name == problem.EngineStalled && p.Severe })
	if i < 0 || o.Threads == nil || (o.Restarting != nil && o.Restarting()) { // a start has its own limit
		h.hang = hangWatch{}
		return
	}
	if disk := slices.IndexFunc(diskProblems, h.has); disk >= 0 {
		h.hang = hangWatch{}
		h.list[i].Hint = "first solve this member's problem " + diskProblems[disk] + "; a restart of mysqld would not help"
		return
	}
	period := 2 * max(h.probation.Period(), o.HealthChecks.Limit()) // long enough to detect a stalled disk first
	h.list[i].Hint = fmt.Sprintf("the node restarts mysqld once it has done no work for %v; if this problem stays, check the machine's load and disks", period)
	h.hang.observe(o, period, passed)
}

// observe judges the server at the end of each period.
func (w *hangWatch) observe(o *Options, period, passed time.Duration) {
	w.lasted += passed
	if w.hung || (w.begun && w.lasted < period) {
		return
	}
	busy, ok := o.Busy()
	*w = hangWatch{begun: ok, busy: busy, hung: ok && w.begun && isIdle(busy-w.busy, w.lasted, o.Threads())}
}

// isIdle reports whether a server has done no work in a period, and waits for no resource.
func isIdle(used, period time.Duration, threads proc.ThreadStates) bool {
	switch threads {
	case proc.Asleep:
		return used <= period*idlePercent/100
	case proc.Suspended: // a CPU limiter suspends and resumes a process in turn
		return used == 0
	default:
		return false
	}
}
