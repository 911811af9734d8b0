package decide

import (
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// A member that has restarted takes no part in elections for one lease period, because it may have
// granted a lease that it no longer remembers. A switchover that depends on such a member must
// wait, or the cluster would have no master until that period is over.

// electableIn returns how long it will be until the target of a switchover can be elected. A member
// that has restarted takes no part in elections for a while (Peer.ElectableIn). The target can be
// elected once it and a majority of the voters take part again. Those that are leaving count only
// if the others are too few.
func (v *View) electableIn(target Peer) time.Duration {
	voters, waits := 1, []time.Duration{0} // the leader itself
	var leaving []time.Duration
	for _, p := range v.Peers {
		if p.ID == v.Self || p.Role == paxos.Learner {
			continue
		}
		voters++
		if p.Alive && p.Leaving {
			leaving = append(leaving, p.ElectableIn)
		} else if p.Alive {
			waits = append(waits, p.ElectableIn)
		}
	}
	if len(waits) <= voters/2 {
		waits = append(waits, leaving...)
	}
	slices.Sort(waits)
	return max(target.ElectableIn, waits[min(voters/2, len(waits)-1)])
}

// switchReserve is the part of a switchover's timeout that is reserved for the switchover itself.
// Only the rest may be spent waiting until the target can be elected.
const switchReserve = 3 * time.Second

// electableInTime reports whether the target becomes electable early enough for the requested
// switchover to finish in time.
func (v *View) electableInTime(target Peer) bool {
	return v.electableIn(target) <= max(v.Switch.Left-switchReserve, 0)
}

// switchTarget chooses the target of a switchover if the operator has not named a target. A
// recently restarted member cannot be elected at once, so it would delay the switchover. That
// member is therefore chosen only if the operator prefers it, or if no other member is ready.
func (v *View) switchTarget() paxos.NodeID {
	candidates := View{Self: v.Self, Peers: slices.DeleteFunc(slices.Clone(v.Peers), func(p Peer) bool { return v.refuseTarget(p).Name != "" })}
	best, _ := v.peer(candidates.best())
	if later, ok := v.peer(candidates.bestOf(v.electableInTime)); ok && (best.ElectableIn > 0 || later.Rank < best.Rank) {
		return later.ID
	}
	return best.ID
}

func targetRestarted(wait time.Duration) Problem {
	return Problem{
		Name: "target_restarted",
		Reason: fmt.Sprintf("the target cannot be elected for another %v: a restarted member does not vote for one consensus.lease",
			wait.Round(time.Millisecond)),
		Hint: "retry after that time, or increase switchover.limit",
	}
}
