package control

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
)

// canaries is a fake health check that reports the problem that the test has set.
type canaries struct {
	found atomic.Pointer[decide.Problem]
}

func (c *canaries) Limit() time.Duration { return 3 * time.Second }
func (c *canaries) Problems(time.Duration) []decide.Problem {
	if p := c.found.Load(); p != nil {
		return []decide.Problem{*p}
	}
	return nil
}

func names(ps []decide.Problem) string {
	text := ""
	for _, p := range ps {
		text += p.Name + " "
	}
	return text
}

// An unresponsive server is considered hung sooner if it is idle than if it uses CPU.
func TestHangIsDetectedSoonerOnIdleServer(t *testing.T) {
	for _, c := range []struct {
		busy time.Duration // CPU time that the server uses between two health checks
		want time.Duration
	}{{0, 3 * time.Second}, {50 * time.Millisecond, stallLimit}} {
		used := 10 * time.Second
		h, o := &healthState{}, &Options{HealthChecks: &canaries{}, Busy: func() (time.Duration, bool) { used += c.busy; return used, true }}
		silent := time.Duration(0)
		for !h.hung(o, true, tickSteady) {
			if silent += tickSteady; silent > time.Minute {
				t.Fatal("never")
			}
		}
		if silent < c.want || silent > c.want+2*tickSteady {
			t.Errorf("a server that is busy for %v per iteration is hung after %v, not %v", c.busy, silent, c.want)
		}
	}
}

// A server that restarts during a promotion cannot respond. It counts as hung only if it makes no
// progress.
func TestRestartingServerIsNotReportedAsHung(t *testing.T) {
	used, busy := 10*time.Second, 10*time.Millisecond
	h, o := &healthState{}, &Options{HealthChecks: &canaries{}, Busy: func() (time.Duration, bool) { used += busy; return used, true }}
	starting := true
	o.Restarting = func() bool { return starting }
	for range 1000 {
		if h.hung(o, true, tickSteady) {
			t.Fatal("a restarting server is reported as hung")
		}
	}
	hungAfter := func() (silent time.Duration) {
		for !h.hung(o, true, tickSteady) {
			if silent += tickSteady; silent > time.Minute {
				t.Fatal("never hung")
			}
		}
		return silent
	}
	busy = 0
	if silent := hungAfter(); silent < 3*time.Second || silent > 3*time.Second+4*tickSteady {
		t.Errorf("a stalled start is reported as hung after %v", silent)
	}
	h.silent = 0
	busy = 50 * time.Millisecond
	starting = false
	if silent := hungAfter(); silent < stallLimit || silent > stallLimit+4*tickSteady {
		t.Errorf("it has started and does not answer; it is hung after %v", silent)
	}
}

// A node that has recovered from a problem that kept it from leading reports that it is on
// probation: for a while, it has a lower priority in elections.
func TestRecoveredNodeReportsLowerElectionPriority(t *testing.T) {
	h, now := &healthState{}, time.Now()
	see := func(ps ...decide.Problem) string {
		h.list = ps
		h.updateProbation(now)
		return names(h.list)
	}
	if got := see(); got != "" {
		t.Errorf("always healthy: %s", got)
	}
	if got := see(decide.Problem{Name: "log_stalled", Severe: true}); got != "log_stalled " {
		t.Errorf("while unhealthy: %s", got)
	}
	now = now.Add(time.Second)
	if got := see(); got != "on_probation " || !h.list[0].Deprioritized || h.list[0].Severe {
		t.Errorf("after recovery: %+v", h.list)
	}
	now = now.Add(decide.FirstProbation)
	if got := see(); got != "" {
		t.Errorf("after the probation: %s", got)
	}
}

// After two masters have stalled, a busy server gets more time, but a frozen one does not.
func TestStallThatFollowsWorkloadDelaysFailover(t *testing.T) {
	for _, c := range []struct {
		follows    bool
		busy, want time.Duration
	}{{false, tickSteady, stallLimit}, {true, tickSteady, stallLimit + stallGrace}, {true, 0, 3 * time.Second}} {
		var silent, used time.Duration
		h := &healthState{}
		o := &Options{HealthChecks: &canaries{}, Busy: func() (time.Duration, bool) { return used, true }, StallsFollow: func() bool { return c.follows }}
		for unfit := ""; unfit == "" && silent < time.Hour; unfit, _ = h.unfit() {
			silent += tickSteady
			used += c.busy
			h.refresh(o, true, tickSteady, time.Now())
		}
		if (silent - c.want).Abs() > 2*tickSteady {
			t.Errorf("%+v: unfit after %v", c, silent)
		}
	}
}
