package decide

import (
	"slices"
	"testing"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// A node can be elected while it stops. Even a member in maintenance is then better than waiting for the lease.
func TestStoppingLeaderTransfersLeadership(t *testing.T) {
	for _, dirty := range []bool{false, true} {
		actions := Decide(View{
			Self: 1, Member: true, Role: paxos.Voter, Stopping: true, StopLeft: time.Minute, Tail: TailAttached,
			Lead:   Lead{Leader: 1, Self: true, Ready: true, Lease: true},
			Epoch:  Epoch{State: EpochChosen, Own: 1, Newest: 1, Node: 1},
			Engine: Engine{State: EngineRunning, Dirty: dirty},
			Peers:  []Peer{{ID: 2, Role: paxos.Voter, Alive: true, Electable: true, Leaving: true}},
		})
		if slices.Contains(actions, Action(HandOver{To: 2, Reason: "this node is stopping"})) == dirty {
			t.Errorf("commits may be pending: %v; the actions are %v", dirty, actions)
		}
	}
}
