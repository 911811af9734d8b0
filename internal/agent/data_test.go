package agent

import (
	"testing"

	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
)

// A leader whose epoch is not chosen yet may serve as a clone donor, but only if its data needs no
// repair or rollback before a promotion.
func TestNewLeaderCanBeCloneDonorOnlyWithEligibleData(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*decide.View)
		want   bool
	}{
		{"newly elected", func(*decide.View) {}, true},
		{"the epoch is proposed", func(v *decide.View) { v.Lead.Ready, v.Epoch.State = true, decide.EpochProposed }, true},
		{"the epoch is chosen", func(v *decide.View) { v.Lead.Ready, v.Epoch.State = true, decide.EpochChosen }, false},
		{"in-doubt transactions", func(v *decide.View) { v.Engine.Dirty = true }, false},
		{"not replicating", func(v *decide.View) { v.Engine.Replica = decide.ReplicaBroken }, false},
		{"the data differs", func(v *decide.View) { v.Rebuild.Differs = "d.t" }, false},
		{"an operator has accepted the data", func(v *decide.View) { v.Rebuild.Unverified, v.Rebuild.Accepted = true, true }, true},
	} {
		v := decide.View{Lead: decide.Lead{Self: true}, Engine: decide.Engine{State: decide.EngineRunning, Replica: decide.ReplicaRunning}}
		c.change(&v)
		if got := awaitsEpoch(&v); got != c.want {
			t.Errorf("%s: got %v", c.name, got)
		}
	}
}
