package agent

import (
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/backlog"
	"github.com/phxsql/phxsql/internal/cluster/decide"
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

// outageOf describes the current outage as seen by this node.
func outageOf(a *Agent, now time.Time) *api.Outage {
	o := &api.Outage{Leader: a.group.Leader().Leader}
	if s := a.loop.Last(); s != nil && s.LastService().Master != 0 {
		o.Seconds = new(api.Seconds(max(0, now.Sub(s.LastService().Until))))
	}
	return o
}

// outageHint explains why a cluster has no master yet, although a majority of its members is up.
func outageHint(o *api.Outage, members []api.MemberStatus) string {
	i := slices.IndexFunc(members, func(m api.MemberStatus) bool { return m.ID == o.Leader })
	if i < 0 {
		return "a majority is up, but no member has been elected yet; if this persists, see the problems of the members"
	}
	leader, name := members[i], members[i].Name
	if name == "" {
		name = fmt.Sprintf("node %d", leader.ID)
	}
	if b := backlog.Of(leader); b != nil && leader.State == api.StatePromoting && !leader.EngineStalled() {
		return fmt.Sprintf("%s was elected and accepts writes once it has caught up. It %s. Do not restart it: that rolls back what it is applying", name, b)
	}
	return fmt.Sprintf("%s was elected, and its state is %s; if this persists, see the problems of the members", name, leader.State)
}
