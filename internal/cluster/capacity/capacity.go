// Package capacity says what a cluster can afford: which members can be spared, and which can take over the master
// role. Both are pure functions of the members' states, and return the refusal that the operator sees.
package capacity

import (
	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/paxos"
)

// Member is the state of one member.
type Member struct {
	ID    paxos.NodeID
	Role  paxos.Role
	Alive bool
	// Electable is set if the member's server and data allow it to lead.
	Electable bool
	// Leaving is set if the member is stopping, restarting or in maintenance. It can disappear at any time.
	Leaving bool
	// Healthy is set if the member is a follower with normal priority and little lag.
	Healthy bool
}

// Cluster is the state of all members.
type Cluster struct {
	Members []Member
	Leader  paxos.NodeID // zero if it is not known
	Paused  bool         // an operator has paused failover
}

// FromStatus lets a client of the admin API predict a refusal. It is optimistic about a server that is starting,
// because the leader checks each operation again.
func FromStatus(st api.Status) Cluster {
	master, _ := st.CurrentMaster()
	c := Cluster{Leader: master.ID, Paused: st.Failover != nil && st.Failover.Cause == api.CausePaused}
	for _, m := range st.Members {
		electable := m.State != api.StateFaulty
		c.Members = append(c.Members, Member{ID: m.ID, Role: api.RoleOf(m.Role), Alive: m.Alive, Electable: electable, Leaving: m.Leaving()})
	}
	return c
}
