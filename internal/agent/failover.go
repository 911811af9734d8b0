package agent

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/failover/backlog"
	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/paxos"
)

// newBacklogMonitor builds the component that measures this member's unapplied transactions, which
// would delay a failover.
func newBacklogMonitor(a *Agent) *backlog.Monitor {
	state := func() backlog.State {
		s := a.loop.Last()
		if s == nil || s.Seen.Executed == nil {
			return backlog.State{}
		}
		e := &s.View.Engine
		return backlog.State{
			Replicating: e.Replica == decide.ReplicaRunning && !s.Unverified, Executed: s.Seen.Executed, Pending: e.Behind,
			Alter:   a.db.alters.Running(),
			Lagging: e.Behind > 0 && (s.Lag >= time.Second || s.Seen.Lag >= backlog.NoticeableLag),
		}
	}
	return backlog.NewMonitor(backlog.Options{State: state, Journal: a.journal.Journal, Log: a.group, Replica: a.db.Replica, Logger: a.log})
}

// describeOutage tells clients why there is no master, if the leader is applying its backlog or this
// node has been removed. It does not block, and is cheap.
func (a *Agent) describeOutage() string {
	s := a.loop.Last()
	if s == nil {
		return ""
	}
	if s.View.Removed {
		return removedText
	}
	if s.View.Lead.Self {
		return backlog.Promotion(api.MemberStatus{
			ID: s.View.Self, State: s.State(), LagTransactions: s.View.Engine.Behind, Backlog: a.backlog.Report().Backlog,
		})
	}
	if leader, alive := a.peers.Alive(s.View.Lead.Leader); alive {
		return backlog.Promotion(leader.Member)
	}
	return ""
}

// leaderIsPromoting reports whether the leader is reachable, and prepares its running server to become the master.
func (a *Agent) leaderIsPromoting() bool {
	s := a.loop.Last()
	if s == nil {
		return false
	}
	if s.View.Lead.Self {
		return s.State() == api.StatePromoting
	}
	leader, alive := a.peers.Alive(s.View.Lead.Leader)
	return alive && leader.Member.State == api.StatePromoting
}

// leaderRecovers reports whether another member leads, and is in its recovery phase.
func (a *Agent) leaderRecovers() bool {
	s := a.loop.Last()
	if s == nil || s.View.Lead.Self {
		return false
	}
	leader, alive := a.peers.Alive(s.View.Lead.Leader)
	return alive && leader.Recovering
}

// hasTimeToSkipIDs reports whether this node is a follower, and no clients wait for the claims of
// its sessions.
func (a *Agent) hasTimeToSkipIDs() bool {
	return a.isFollower() && !a.leaderIsPromoting() && !a.leaderRecovers()
}

// outageOf describes the current outage as seen by this node.
func outageOf(a *Agent, members []api.MemberStatus, now time.Time) *api.Outage {
	s, leader := a.loop.Last(), a.group.Leader().Leader
	if s == nil || s.LastService().Master == 0 {
		return outageUnder(leader, 0, members)
	}
	last := s.LastService()
	if announced, ok := s.Unconfirmed(); ok {
		last.Until = a.peers.LostAt(last.Master, announced)
	}
	o := outageUnder(leader, last.Master, members)
	o.Seconds = new(api.Seconds(max(0, now.Sub(last.Until))))
	return o
}

// outageUnder describes an outage, given the current leader and the last master. The result
// distinguishes three cases:
//
//   - Outage.Leader is set if the leader is about to become the master.
//   - Outage.LeaseHolder is set if the leader is a former master or a failed member whose lease has
//     not expired yet.
//   - Neither field is set if no member is known to have been elected.
func outageUnder(leader, lastMaster paxos.NodeID, members []api.MemberStatus) *api.Outage {
	i := slices.IndexFunc(members, func(m api.MemberStatus) bool { return m.ID == leader })
	if i < 0 {
		return &api.Outage{}
	}
	switch m := &members[i]; {
	case !m.Alive, leader == lastMaster && m.State != api.StatePromoting:
		return &api.Outage{LeaseHolder: leader}
	case m.Lease.Holder != leader: // the member has restarted, or has not announced its election yet
		return &api.Outage{}
	}
	return &api.Outage{Leader: leader}
}

// isPaused reports whether a pause of failover keeps a member from taking over.
func isPaused(m api.MemberStatus) bool {
	return m.Alive && slices.ContainsFunc(m.Problems, func(p api.Problem) bool { return p.Name == problem.Paused })
}

// outageHint explains why a cluster has no master yet, although a majority of its members is up.
func outageHint(o *api.Outage, members []api.MemberStatus) string {
	i := slices.IndexFunc(members, func(m api.MemberStatus) bool { return m.ID == cmp.Or(o.Leader, o.LeaseHolder) })
	if i < 0 && slices.ContainsFunc(members, isPaused) {
		return "a majority is up, but failover is paused: run 'phxsql resume' to let another member take over"
	}
	if i < 0 {
		return "a majority is up, but no member has been elected yet; if this persists, see the problems of the members"
	}
	leader, name := members[i], members[i].Name
	if name == "" {
		name = fmt.Sprintf("node %d", leader.ID)
	}
	switch {
	case !leader.Alive:
		return name + " is unreachable; another member is elected when its lease has expired"
	case o.Leader == 0:
		return fmt.Sprintf("%s no longer accepts writes, but still holds the lease, and its state is %s; if this persists, see the problems of the members",
			name, leader.State)
	}
	if b := backlog.Of(leader); b != nil && leader.State == api.StatePromoting && !leader.EngineStalled() {
		return fmt.Sprintf("%s was elected and accepts writes once it has caught up. It %s. Do not restart it: that rolls back what it is applying", name, b)
	}
	return fmt.Sprintf("%s was elected, and its state is %s; if this persists, see the problems of the members", name, leader.State)
}
