package control

import (
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/proc"
)

// silentServer is a server that never responds to a poll.
type silentServer struct {
	busy       time.Duration // the CPU time that it uses per second
	threads    proc.ThreadStates
	problem    string // another problem of the node
	restarting bool
	refuses    bool // it responds with errors
}

const never = time.Hour

// hungAfter returns the time from the report of the stall until the server must be restarted.
func (s silentServer) hungAfter(h *healthState) (stalled time.Duration) {
	var used time.Duration
	checks := &canaries{}
	if s.problem != "" {
		checks.found.Store(&decide.Problem{Name: s.problem, Severe: true})
	}
	o := &Options{
		HealthChecks: checks, Busy: func() (time.Duration, bool) { return used, true },
		Threads: func() proc.ThreadStates { return s.threads }, Restarting: func() bool { return s.restarting },
	}
	now := time.Now()
	h.refresh(o, false, tickSteady, now)
	for !h.hang.hung && stalled < never {
		if h.has(problem.EngineStalled) {
			stalled += tickSteady
		}
		if s.refuses {
			h.refused()
		}
		used += s.busy / (time.Second / tickSteady)
		h.refresh(o, true, tickSteady, now)
	}
	return stalled
}

func TestOnlyIdleServerIsRestarted(t *testing.T) {
	for name, c := range map[string]struct {
		silentServer
		want time.Duration
	}{
		"frozen":                {silentServer{threads: proc.Suspended}, 10 * time.Second},
		"deadlocked":            {silentServer{threads: proc.Asleep, busy: 8 * time.Millisecond}, 10 * time.Second},
		"busy":                  {silentServer{threads: proc.Asleep, busy: 30 * time.Millisecond}, never},
		"throttled by signals":  {silentServer{threads: proc.Suspended, busy: time.Millisecond}, never},
		"waiting for resources": {silentServer{threads: proc.Active}, never},
		"stalled disk":          {silentServer{threads: proc.Asleep, problem: problem.DataStalled}, never},
		"full disk":             {silentServer{threads: proc.Asleep, problem: problem.DataDiskFull}, never},
		"restarting":            {silentServer{threads: proc.Asleep, restarting: true}, never},
		"sending errors":        {silentServer{threads: proc.Asleep, refuses: true}, never},
	} {
		if got := c.hungAfter(&healthState{}); got != c.want {
			t.Errorf("%s: restarted after %v, want %v", name, got, c.want)
		}
	}
}

func TestRepeatedRestartsAreDelayed(t *testing.T) {
	h := &healthState{}
	for i, want := range []int{10, 20, 40, 80, 160, 320, 600, 600} {
		if got := (silentServer{threads: proc.Suspended}).hungAfter(h); got != time.Duration(want)*time.Second {
			t.Errorf("restart %d after %v, want %v", i+1, got, time.Duration(want)*time.Second)
		}
	}
}
