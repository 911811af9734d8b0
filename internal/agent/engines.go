package agent

import (
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/paxos"
)

// rank is a member's place among those that should lead: 0 is the best. While the cluster moves to a
// later series of MySQL, members that have it come last: the others could not replicate from them for
// certain.
func (a *Agent) rank(id paxos.NodeID) int {
	members := a.group.Leader().Members.List
	rank, own := a.settings.Now().Switchover.Rank(id), a.engineOf(id)
	for _, m := range members {
		if m.Role == paxos.Voter && install.NewerSeries(own, a.engineOf(m.ID)) {
			return rank + len(members)
		}
	}
	return rank
}

// engineOf is the release that a member runs; empty if it is not up.
func (a *Agent) engineOf(id paxos.NodeID) string {
	if id == a.cfg.Node.ID {
		return a.install.Version.Release()
	}
	an, _ := a.peers.Alive(id)
	return an.Member.Engine.Version
}

// engineRelease is that of this node; empty for a witness.
func (a *Agent) engineRelease() string {
	if a.noEngine != nil || a.witness() {
		return ""
	}
	return a.install.Version.Release()
}
