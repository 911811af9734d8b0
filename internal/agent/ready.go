package agent

import (
	"fmt"
	"maps"
	"slices"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/failover/clientpath"
	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/cluster/members/departure"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/paxos"
)

// readyView is what a node knows about its own readiness.
type readyView struct {
	port                       string // see api.ReadinessQuery
	state                      api.State
	stopping, joining, forming bool
	lagging, barred            bool
	// hasMaster is true if this node holds the lease, or is connected to a leader that serves
	// clients or is switching over.
	hasMaster bool
	// hasLeader is true if this node is connected to a leader, which may still be applying its backlog.
	hasLeader bool
	// switchingOver is true if this node is the master of a planned switchover.
	switchingOver bool
	// forwardsReads is true if another member serves the clients of the read-only port.
	forwardsReads bool
	// unconnected lists the members that are connected to the leader, but not to this node.
	unconnected []paxos.NodeID
	// refuses is why new clients cannot connect, or "".
	refuses string
}

// reason returns why the node is not ready, or "" if it is ready. The failure of another member
// does not affect this node's readiness. Otherwise one failure would take all remaining members out
// of service, although they have a quorum.
func (v readyView) reason() string {
	reads := v.port == clientpath.PortRO
	if v.switchingOver {
		v.state = api.StateMaster
	}
	switch {
	case v.stopping:
		return "the node is stopping or in maintenance"
	case v.state != api.StateMaster && v.state != api.StateFollower && v.state != api.StateWitness:
		return "the node's state is " + string(v.state)
	case v.joining:
		return "the node is joining"
	case !v.hasMaster && !(reads && v.hasLeader):
		return "the node is not connected to a master"
	case v.forming:
		return "the cluster is being created"
	case v.refuses != "":
		return v.refuses
	case v.state == api.StateMaster:
		return ""
	case v.port == clientpath.PortRW, v.port == clientpath.PortSplit, reads && (v.forwardsReads || !v.lagging):
		return "" // the remaining conditions do not affect these clients
	case v.lagging:
		return "the replication lag is above " + peers.NearLag.String()
	case v.barred:
		return "the node cannot vote yet after its start"
	case len(v.unconnected) > 0:
		return fmt.Sprintf("the node is not connected to member %d", v.unconnected[0])
	}
	return ""
}

// switchesOver reports whether this node leads and carries out a planned switchover. New connections only wait
// meanwhile, so all nodes stay ready. A load balancer without a ready node would close those connections.
func switchesOver(v *decide.View) bool { return v.Lead.Self && v.Switch != nil && v.Switch.Accepted }

// readyProbe serves api.GetReadiness. If the master's process dies, the probe fails immediately,
// because the connection to the master closes. After a network partition, the probe fails when the
// leader's lease expires.
type readyProbe struct{ a *Agent }

// NotReady serves api.GetReadiness.
func (p readyProbe) NotReady(q api.ReadinessQuery, client string) string {
	v := p.view(q)
	reason := v.reason()
	p.a.departure.RecordCheck(departure.Check{
		Source: departure.Source{Client: client, Port: q.Port}, Ready: reason == "", InService: reason == "" || (v.state.Steady() && !v.stopping),
	})
	return reason
}

func (p readyProbe) view(q api.ReadinessQuery) readyView {
	a := p.a
	s, lead := a.loop.Last(), a.group.Leader()
	if s == nil {
		return readyView{state: api.StateStarting}
	}
	_, joining := a.pendingJoin.Get()
	v := readyView{
		state: s.State(), stopping: a.withdrawn(), joining: joining, forming: a.bootstrap.Forming(),
		lagging: !a.witness() && s.Lag > peers.NearLag, barred: a.group.ElectableIn() > 0, hasMaster: a.group.LeaseValid(),
		refuses: a.clientPath.NotReady(q), port: q.Port, forwardsReads: a.proxy.ReadsForwardedTo() != "", switchingOver: switchesOver(&s.View),
	}
	if leader, alive := a.peers.Alive(lead.Leader); alive && a.peers.Reaches(lead.Leader) {
		v.hasMaster = leader.Member.Master || leader.SwitchingOver || s.View.ImportState != decide.ImportNone
		v.hasLeader = true
		for _, id := range slices.Sorted(maps.Keys(leader.Connected)) {
			if m, _ := lead.Members.Find(id); m.Votes() && !a.peers.Reaches(id) {
				v.unconnected = append(v.unconnected, id)
			}
		}
	}
	return v
}
