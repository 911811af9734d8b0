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
	// Health describes how well this node serves the clients that it can route.
	Health Health
	// Stopping is set while this node wants no new clients, for a shutdown or for maintenance.
	Stopping bool
}

// Health describes how well a node serves new clients. An impairment is 0 for a node that serves all of
// them, and higher for a worse fault.
type Health struct {
	// Confirmed is the impairment by lasting faults of this node. It leaves out those that all nodes share.
	Confirmed int
	// Suspected is the impairment by all faults, including those that only the latest test has shown.
	Suspected int
	// Crowded is set if the confirmed impairment may be due to the clients of the address, and would then
	// follow the address to another node.
	Crowded bool
}

// expiryMargin is added to the lifetime of the virtual IP address to give the duration of the lease
// that the voters grant. The kernel removes an expired address slightly late, and the lease must
// last until the address is gone.
const expiryMargin = 300 * time.Millisecond

// lifetime returns how long the kernel keeps the address without a renewal. The result is the
// duration of the leader's lease, rounded up because the kernel counts whole seconds. If an
// operator lengthens the leader's lease so that it survives pauses of a node, the address thus
// survives these pauses too.
func (v View) lifetime() time.Duration {
	return max(time.Second, (v.Lease + time.Second - 1).Truncate(time.Second))
}

func (v View) grant() time.Duration { return v.lifetime() + expiryMargin }

// candidates returns the reachable members that have data, in order of preference for holding the
// virtual IP address. The members that are least likely to become the master come first. If the
// master held the address, a failure of its machine would also disconnect the clients.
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
