package control

import (
	"log/slog"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/cluster/decide"
	"github.com/phxsql/phxsql/paxos"
)

func TestReasonForDemotionIsReported(t *testing.T) {
	serving := func() decide.View {
		v := decide.View{Self: 1, Member: true, Role: paxos.Voter, Tail: decide.TailAttached}
		v.Lead = decide.Lead{Leader: 1, Self: true, Lease: true}
		v.Engine.State = decide.EngineRunning
		return v
	}
	for want, change := range map[events.Cause]func(*decide.View){
		events.CauseSwitchover: func(v *decide.View) { v.Switch = &decide.Switchover{Accepted: true} },
		events.CauseStop:       func(v *decide.View) { v.Stopping = true },
		events.CauseServerDied: func(v *decide.View) { v.Engine.State = decide.EngineCrashed },
		events.CauseHealth:     func(v *decide.View) { v.Health = []decide.Problem{{Name: "slow", Severe: true}} },
		events.CauseDiverged:   func(v *decide.View) { v.Engine.Errant = "aa:1" },
		events.CauseDeposed:    func(v *decide.View) { v.Lead = decide.Lead{Leader: 2} },
		events.CauseLease:      func(v *decide.View) { v.Lead.Lease = false },
		events.CauseTailEnded:  func(v *decide.View) { v.Tail = decide.TailFailed },
		events.CauseRemoved:    func(v *decide.View) { v.Member = false },
		events.CauseHandedOver: func(*decide.View) {},
	} {
		v := serving()
		change(&v)
		if got, reason := endCause(&v, false, "closed"); got != want || reason == "" {
			t.Errorf("%s: %s, want %s", reason, got, want)
		}
	}
}

// If the old master stopped responding, the reported outage includes one lease period. If the old
// master transferred leadership, the lease period is not included.
func TestOnlyUnplannedOutageIncludesLeaseDuration(t *testing.T) {
	const lease, promotion = 900 * time.Millisecond, 50 * time.Millisecond
	for given, want := range map[bool]time.Duration{true: promotion, false: lease + promotion} {
		r := reports{time: timeline{log: slog.New(slog.DiscardHandler)}, to: Reporter{Lease: func() time.Duration { return lease }}}
		d := leadership{declined: map[paxos.NodeID]time.Time{}}
		at := time.Unix(100, 0)
		d.update(paxos.Leadership{Leader: 1}, false, false, at.Add(-time.Second))
		d.update(paxos.Leadership{}, false, false, at)
		r.elected(given, &d, at.Add(20*time.Millisecond))
		took, phases := r.time.finish(at.Add(promotion), 2)
		if took != want || given != (r.cause == events.CauseNamedSuccessor) {
			t.Errorf("given %v: it took %v, want %v; %s: %s; %v", given, took, want, r.cause, r.reason, phases)
		}
	}
}
