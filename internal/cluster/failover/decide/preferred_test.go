package decide

import (
	"testing"

	"github.com/phxsql/phxsql/paxos"
)

// The operator's preference applies only among healthy members with little lag.
func TestMasterPreferenceAppliesOnlyToHealthyMembers(t *testing.T) {
	healthy := func(id paxos.NodeID, rank int, behind uint64) Peer {
		return Peer{ID: id, Role: paxos.Voter, Alive: true, Electable: true, Rank: rank, Behind: behind}
	}
	wary := healthy(3, 0, 0)
	wary.Deprioritized = true
	for name, c := range map[string]struct {
		peers []Peer
		want  paxos.NodeID
	}{
		"the preferred one lacks a little": {[]Peer{healthy(2, 1, 0), healthy(3, 0, 100)}, 3},
		"it lacks much":                    {[]Peer{healthy(2, 1, 0), healthy(3, 0, MaxSwitchBehind+1)}, 2},
		"it is wary":                       {[]Peer{healthy(2, 1, 0), wary}, 2},
		"nobody is preferred":              {[]Peer{healthy(2, 0, 7), healthy(3, 0, 5)}, 3},
	} {
		v := View{Self: 1, Peers: c.peers}
		if got := v.best(); got != c.want {
			t.Errorf("%s: the best is member %d, want %d", name, got, c.want)
		}
	}
}
