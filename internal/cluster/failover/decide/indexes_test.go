package decide

import (
	"testing"

	"github.com/phxsql/phxsql/paxos"
)

func TestIndexesAreRebuiltByOneFollowerAtATime(t *testing.T) {
	for name, c := range map[string]struct {
		change      func(*View)
		begin, goOn bool
	}{
		"another follower stands by": {func(*View) {}, true, true},
		"it lags":                    {func(v *View) { v.Peers[1].Behind = 1 << 20 }, false, true},
		"it is down":                 {func(v *View) { v.Peers[1].Alive = false }, false, false},
		"it is a witness":            {func(v *View) { v.Peers[1].Role = paxos.Witness }, false, false},
		"a higher ID rebuilds":       {func(v *View) { v.Peers[1].RebuildsIndexes = true }, false, true},
		"a lower ID rebuilds":        {func(v *View) { v.Self, v.Peers[1].RebuildsIndexes = 4, true }, false, false},
		"the master is lost":         {func(v *View) { v.Lead.Leader = 0 }, false, false},
		"this node is elected":       {func(v *View) { v.Lead = Lead{Leader: 2, Self: true} }, false, false},
		"another step must run":      {func(v *View) { v.Busy = KindStopReplica }, false, false},
	} {
		v := View{Self: 2, Member: true, Lead: Lead{Leader: 1}, Engine: Engine{State: EngineRunning, Replica: ReplicaRunning}, Peers: []Peer{
			{ID: 1, Role: paxos.Voter, Alive: true, Electable: true, Gate: true}, {ID: 3, Role: paxos.Voter, Alive: true, Electable: true},
		}}
		c.change(&v)
		if begin, goOn := v.MayRebuildIndexes(false), v.MayRebuildIndexes(true); begin != c.begin || goOn != c.goOn {
			t.Errorf("%s: may begin %t, may go on %t", name, begin, goOn)
		}
	}
}
