package readforward

import (
	"slices"
	"testing"

	"github.com/phxsql/phxsql/paxos"
)

// The read-only port prefers to forward sessions to a follower in the same zone, then to any other
// follower, and then to the master. Among equally suitable members, it keeps its current choice.
func TestForwardedReadsPreferFollowersInSameZone(t *testing.T) {
	const self = 3
	for current, want := range map[paxos.NodeID][]paxos.NodeID{
		0: {7, 5, 1, 2, 4, 6},
		2: {7, 2, 5, 1, 4, 6},
		4: {7, 5, 1, 2, 4, 6}, // a qualifying follower replaces the master as the target
	} {
		targets := []readTarget{
			{id: 1, tier: tierFollower}, {id: 2, tier: tierFollower}, {id: 4, tier: tierMaster},
			{id: 5, tier: tierFollower}, {id: 6, tier: tierSilent}, {id: 7, tier: tierSameZone},
		}
		var got []paxos.NodeID
		for _, target := range orderReadTargets(targets, self, current) {
			got = append(got, target.id)
		}
		if !slices.Equal(got, want) {
			t.Errorf("with current target %d: got %v, want %v", current, got, want)
		}
	}
}
