package agent

import (
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/paxos"
)

// leaderlessTimeout is how long a member counts as alive after its last announcement, while there
// is no leader. Members send an announcement once a second.
const leaderlessTimeout = 1500 * time.Millisecond

// aliveTimeout returns how long a member counts as alive after its last announcement. The timeout
// is shorter while there is no leader, so that a stale announcement does not make a former master
// appear to be the current master.
func aliveTimeout(leaderless bool) time.Duration {
	if leaderless {
		return leaderlessTimeout
	}
	return peers.AliveFor
}

// peerReport summarizes another member's last announcement.
type peerReport struct {
	age    time.Duration
	admin  string       // the member's admin address
	leader paxos.NodeID // the leader that the member follows
}

// cutOff describes the network partition that isolates this node from a majority of the voters, or
// from the leader. It returns nil if there is no such partition.
func cutOff(a *Agent, ms paxos.Members, now time.Time) *api.Partition {
	lead := a.group.Leader()
	hasLeader := lead.Leader != 0 && (lead.Leader != a.cfg.Node.ID || a.group.LeaseRemaining() > 0)
	reports := map[paxos.NodeID]peerReport{}
	for _, m := range ms.List {
		if an, age, ok := a.peers.Get(m.ID, now); ok && m.ID != a.cfg.Node.ID {
			reports[m.ID] = peerReport{age, an.Member.AdminAddr, an.Member.Lease.Holder}
		}
	}
	return detectCutOff(ms, a.cfg.Node.ID, !hasLeader, now, reports)
}

// detectCutOff describes the partition that isolates this node. It returns nil if the node has
// recent announcements from a majority of the voters, and from the leader that those voters follow.
// The parameter leaderless is true if this node knows of no leader.
func detectCutOff(ms paxos.Members, self paxos.NodeID, leaderless bool, now time.Time, reports map[paxos.NodeID]peerReport) *api.Partition {
	c := &api.Partition{Reachable: []paxos.NodeID{}, AdminAddrs: []string{}}
	var ages []time.Duration // age of each voter's last announcement
	reachable := 0
	for _, m := range ms.List {
		w, ok := reports[m.ID]
		ok = ok || m.ID == self // this node always counts as reachable
		if !m.Votes() {
			continue
		}
		if ok {
			ages = append(ages, w.age)
		}
		heard := ok && w.age < aliveTimeout(leaderless)
		if heard {
			reachable++
		}
		if m.ID == self {
			continue
		}
		c.OtherVoters++
		if heard {
			c.Reachable = append(c.Reachable, m.ID)
		}
	}
	quorum := ms.Quorum()
	if reachable < quorum {
		if len(ages) >= quorum { // determine when a quorum was last reachable
			slices.Sort(ages)
			c.Since = now.Add(-ages[quorum-1]).UTC()
		}
	} else if c.Leader = unreachableLeader(c.Reachable, self, leaderless, reports); c.Leader == 0 {
		return nil
	} else if w, ok := reports[c.Leader]; ok {
		c.Since = now.Add(-w.age).UTC()
	}
	var silent []string
	for _, m := range ms.List {
		switch w := reports[m.ID]; {
		case w.admin == "":
		case w.age >= aliveTimeout(leaderless):
			silent = append(silent, w.admin)
		case c.Leader != 0: // without a leader, a reachable member knows no more than this node
			c.AdminAddrs = append(c.AdminAddrs, w.admin)
		}
	}
	c.AdminAddrs = append(c.AdminAddrs, silent...)
	return c
}

// unreachableLeader returns the ID of a leader that other members follow, but that this node cannot
// reach. The parameter heard lists the members that this node can reach. The result is 0 if there
// is no such leader, or if this node knows of a leader itself.
func unreachableLeader(heard []paxos.NodeID, self paxos.NodeID, leaderless bool, reports map[paxos.NodeID]peerReport) paxos.NodeID {
	if !leaderless {
		return 0
	}
	for _, id := range heard {
		if l := reports[id].leader; l != 0 && l != self && !slices.Contains(heard, l) {
			return l
		}
	}
	return 0
}

// noMaster returns the problem to report when this node knows of no member that accepts writes. The
// problem includes the duration and cause of the outage if st.Outage is set. That field is unset on
// a node that is partitioned or is not a member.
func noMaster(st api.Status) api.Problem {
	p := api.Problem{Name: problem.NoMaster, Reason: "no member is known to accept writes",
		Hint: "query another member: add --addr HOST:3309 to the command"}
	if st.Partition != nil {
		p.Hint = st.Partition.Problem().Hint
	}
	if st.Outage == nil {
		return p
	}
	since := "since this node started"
	if s := st.Outage.Seconds; s != nil {
		since = "for " + api.RoundedTime(time.Duration(*s))
	}
	p.Reason = "no member has accepted writes " + since +
		": clients of the read-write ports wait, and are refused after a timeout; the read-only ports serve only sessions that accept old data"
	p.Hint = outageHint(st.Outage, st.Members)
	if _, waits := noEligibleMember(st.Members); waits {
		p.Reason, p.Hint = "no member has accepted writes "+since, "see no_eligible_member"
	}
	return p
}

// clarifyNoLeader corrects a misleading status that shows both a master and a member with the
// problem no_leader. It rewords that problem to name the real fault: the member cannot reach the
// master.
func clarifyNoLeader(members []api.MemberStatus) {
	i := slices.IndexFunc(members, func(m api.MemberStatus) bool { return m.Master })
	if i < 0 {
		return
	}
	for k := range members {
		m := &members[k]
		j := slices.IndexFunc(m.Problems, func(p api.Problem) bool { return p.Name == problem.NoLeader })
		if j < 0 || k == i {
			continue
		}
		m.Problems = slices.Clone(m.Problems) // copy before modifying, because the announcement shares this slice
		m.Problems[j].Reason = fmt.Sprintf(
			"it cannot reach the master, member %d: clients of its read-write port are refused, and its data is becoming stale", members[i].ID)
		m.Problems[j].Hint = "if this persists, repair the network between the two"
	}
}
