package control

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

const (
	stallLimit = 6 * time.Second       // a server that has not responded for this long is stalled, even if it uses CPU
	idleAfter  = time.Second           // after this long without a response, the server's CPU time is monitored
	idleBusy   = 30 * time.Millisecond // a server that uses no more CPU time than this counts as idle

	// stallGrace is how much longer a stall may last if failovers have not ended the stalls of the last masters.
	stallGrace = time.Minute

	unresponsiveAfter = 1500 * time.Millisecond // see Snapshot.Unresponsive
)

// healthState holds the problems of this node.
type healthState struct {
	list []decide.Problem

	silent time.Duration // how long the server has been unresponsive
	// idleFrom is the CPU time that the server had used when it was first found unresponsive.
	idleFrom *time.Duration
	// startBusy is the CPU time that a restarting server had used at the previous check.
	startBusy time.Duration
	tolerated time.Duration // how long tolerateStalls has been accepting the current stall
	hang      hangWatch
	begun     time.Time
	probation decide.Probation
	lastUnfit string // the last problem that made this node unable to lead
}

// answered records that the server has responded.
func (h *healthState) answered() { h.silent = 0 }

// refused records that a poll has failed although the server has responded, so that it is not hung.
func (h *healthState) refused() { h.hang = hangWatch{} }

// refresh rebuilds the list of the node's health problems. The parameter runs is true if mysqld is
// running. The duration is the time since the last call, not counting any time for which this
// process was suspended.
func (h *healthState) refresh(o *Options, runs bool, passed time.Duration, now time.Time) {
	lasts := h.stalled() > 0 // a stall does not end because the server uses CPU time again
	h.list = nil
	if o.DiskFull != nil && o.DiskFull() {
		h.list = append(h.list, decide.Problem{
			Name: problem.LogDiskFull, Severe: true,
			Reason: "the log disk has no space for the next segment",
		})
	}
	if h.hung(o, runs, passed) || (lasts && h.silent > 0) {
		h.list = append(h.list, decide.Problem{
			Name: problem.EngineStalled, Severe: true,
			Reason: "mysqld has not responded for " + h.silent.Truncate(time.Second).String(),
		})
	}
	if o.HealthChecks != nil {
		h.list = append(h.list, o.HealthChecks.Problems(passed)...)
	}
	h.tolerateStalls(o, passed)
	h.updateProbation(now)
	h.watchStall(o, passed)
}

// tolerateStalls keeps a slow server in its role for stallGrace, if the last masters have stalled too. The
// workload is then the likely cause, and each failover adds a crash recovery to it. A server that does no work
// is not slow, but hung.
func (h *healthState) tolerateStalls(o *Options, passed time.Duration) {
	isSlow := func(p decide.Problem) bool {
		return p.Name == problem.DataStalled || (p.Name == problem.EngineStalled && h.works(o))
	}
	if o.StallsFollow == nil || !slices.ContainsFunc(h.list, isSlow) || !o.StallsFollow() {
		h.tolerated = 0
		return
	}
	h.tolerated += passed
	for i := range h.list {
		if p := &h.list[i]; isSlow(*p) && h.tolerated < stallGrace {
			p.Severe, p.Deprioritized = false, true
			p.Hint = "the last two masters have stalled too, so a failover waits for a minute; find the load with 'phxsql why' and 'phxsql top'"
		}
	}
}

// works reports whether the server has used CPU time since it was first found unresponsive.
func (h *healthState) works(o *Options) bool {
	if h.idleFrom == nil {
		return false
	}
	n, ok := o.Busy()
	return ok && n-*h.idleFrom > idleBusy
}

// stalled returns how long the server has been unresponsive, or zero if the server does not count
// as hung.
func (h *healthState) stalled() time.Duration {
	if !h.has(problem.EngineStalled) {
		return 0
	}
	return h.silent
}

// has reports whether the named problem is present.
func (h *healthState) has(name string) bool {
	return slices.ContainsFunc(h.list, func(p decide.Problem) bool { return p.Name == name })
}

// unfit returns the names and reasons of the problems that make this node unable to lead, or empty
// strings.
func (h *healthState) unfit() (names, reasons string) {
	var n, r []string
	for _, p := range h.list {
		if p.Severe {
			n, r = append(n, p.Name), append(r, p.Name+": "+p.Reason)
		}
	}
	return strings.Join(n, " "), strings.Join(r, "; ")
}

// hung reports whether mysqld is running but has stopped responding. A mysqld that uses no CPU is
// declared hung after a shorter time than one that is busy.
func (h *healthState) hung(o *Options, runs bool, passed time.Duration) bool {
	h.silent += passed
	switch {
	case !runs:
		h.silent = 0
	case h.restartProgressing(o):
		h.silent, h.idleFrom = 0, nil
	case h.silent > stallLimit:
		return true
	case o.Busy == nil || h.silent < idleAfter:
		h.idleFrom = nil
	case h.idleFrom == nil:
		if n, ok := o.Busy(); ok {
			h.idleFrom = &n
		}
	case h.silent > o.HealthChecks.Limit():
		n, ok := o.Busy()
		return ok && n-*h.idleFrom <= idleBusy
	}
	return false
}

// restartProgressing reports whether the server is restarting as part of a promotion and is making
// progress. Progress means that the server has used CPU since the last check, or is a new process.
// A server that makes progress does not count as hung, although it cannot respond until its
// recovery has finished.
func (h *healthState) restartProgressing(o *Options) bool {
	if o.Restarting == nil || o.Busy == nil || !o.Restarting() {
		return false
	}
	n, ok := o.Busy()
	if !ok {
		return false
	}
	before := h.startBusy
	h.startBusy = n
	return n != before
}

// updateProbation updates this node's probation: a period during which a node that was unable to
// lead has a lower election priority. Probation prevents flapping.
func (h *healthState) updateProbation(now time.Time) {
	if h.begun.IsZero() {
		h.begun = now
	}
	fit := true
	for _, p := range h.list {
		if p.Severe {
			fit, h.lastUnfit = false, p.Name
		}
	}
	left := h.probation.Note(now.Sub(h.begun), fit)
	if !fit || left == 0 {
		return
	}
	h.list = append(h.list, decide.Problem{
		Name: problem.OnProbation, Deprioritized: true,
		Reason: fmt.Sprintf("it was recently unable to lead (%s); recent occurrences: %d", h.lastUnfit, h.probation.Times),
		Hint:   "no action is needed; other members are preferred as master for another " + left.Truncate(time.Second).String(),
	})
}
