package backlog

import (
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/paxos"
)

// NoticeableLag is the smallest replication lag that counts as a backlog. It applies to members
// that report only their lag, and no details of their backlog. The value is above one second
// because MySQL rounds the lag to whole seconds.
const NoticeableLag = 2 * time.Second

// Of returns the backlog of a member, or nil if the backlog is negligible. If a lagging member
// has not reported a backlog, its replication lag is used instead.
func Of(m api.MemberStatus) *api.Backlog {
	switch {
	case m.LagTransactions == 0:
		return nil
	case m.Backlog != nil:
		return m.Backlog
	case time.Duration(m.LagSeconds) >= NoticeableLag:
		return &api.Backlog{Cause: api.CauseUnknown, Transactions: m.LagTransactions}
	}
	return nil
}

// Cluster holds the inputs for estimating the duration of a failover.
type Cluster struct {
	Members []api.MemberStatus
	Quorum  int
	Lease   time.Duration
	Paused  bool
}

// Failover estimates the outage that would follow the loss of the master. It assumes that the new
// master is the candidate that needs the least time for its backlog. A slower candidate might win
// the election, but would then transfer leadership to a candidate that has applied its backlog.
func Failover(c Cluster) *api.Failover {
	votes, lagging := 0, false
	var best *api.Failover
	for _, m := range c.Members {
		if m.Master || !m.Alive || api.RoleOf(m.Role) == paxos.Learner {
			continue
		}
		votes++
		if api.RoleOf(m.Role) != paxos.Voter || m.State != api.StateFollower || m.EngineStalled() {
			continue
		}
		f := &api.Failover{Cause: api.CauseNone, Member: m.ID, Estimate: new(known(0))}
		if b := Of(m); b != nil {
			f.Cause = b.Cause
			f.Estimate = new(b.Remaining)
			lagging = true
		}
		if best == nil || faster(*f.Estimate, *best.Estimate) {
			best = f
		}
	}
	switch {
	case votes < c.Quorum:
		return &api.Failover{Cause: api.CauseNoQuorum}
	case c.Paused:
		return &api.Failover{Cause: api.CausePaused}
	case best == nil:
		return &api.Failover{Cause: api.CauseNoCandidate}
	}
	if lagging { // allow time for a lagging member to be elected first, and then to transfer leadership
		best.Estimate.Seconds = max(best.Estimate.Seconds, api.Seconds(decide.CatchUpTimeout))
	}
	best.Estimate.Seconds += api.Seconds(c.Lease)
	return best
}

// faster reports whether the first estimate is better than the second. A complete estimate is
// better than an incomplete estimate, because only a complete estimate is an upper bound on the
// outage. Otherwise the shorter estimate is better.
func faster(a, b api.Estimate) bool {
	if a.Complete != b.Complete {
		return a.Complete
	}
	return a.Seconds < b.Seconds
}
