package virtualip

import (
	"cmp"
	"slices"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// View is what a member knows about the cluster.
type View struct {
	Members paxos.Members
	Leader  paxos.NodeID
	// Rank returns a member's priority for leadership; 0 is the highest.
	Rank func(paxos.NodeID) int
	// Reaches reports whether a member is this node, or is connected to it.
	Reaches func(paxos.NodeID) bool
	// Lease is the duration of the leader's lease.
	Lease time.Duration
	// Routed is set if this node's read-write port can route its clients to a master.
	Routed bool
	// Stopping is set once this node has begun to shut down.
	Stopping bool
}

// expiryMargin is how much longer the lease lasts at the voters than the address's lifetime in the
// holder's kernel. The margin is needed because the kernel removes an expired address slightly
// late.
const expiryMargin = 300 * time.Millisecond

// lifetime returns how long the kernel keeps the address without a renewal. The result is the
// duration of the leader's lease, rounded up because the kernel counts whole seconds. A cluster
// that is configured with a longer lease to tolerate pauses thus also keeps its address during
// those pauses.
func (v View) lifetime() time.Duration {
	return max(time.Second, (v.Lease + time.Second - 1).Truncate(time.Second))
}

func (v View) grant() time.Duration { return v.lifetime() + expiryMargin }

// candidates returns the reachable members that have data, in order of preference for holding the
// virtual IP address. Members that are least likely to become the master come first, because client
// sessions survive the loss of the master only if the address is on another machine.
func (v View) candidates() []paxos.NodeID {
	list := slices.DeleteFunc(slices.Clone(v.Members.List), func(m paxos.Member) bool { return m.Role == paxos.Witness || !v.Reaches(m.ID) })
	class := func(m paxos.Member) int {
		switch {
		case m.ID == v.Leader:
			return 2
		case !m.Votes(): // a learner is often new, temporary or remote
			return 1
		}
		return 0
	}
	slices.SortFunc(list, func(a, b paxos.Member) int {
		return cmp.Or(cmp.Compare(class(a), class(b)), cmp.Compare(v.Rank(b.ID), v.Rank(a.ID)), cmp.Compare(b.ID, a.ID))
	})
	ids := make([]paxos.NodeID, len(list))
	for i, m := range list {
		ids[i] = m.ID
	}
	return ids
}
