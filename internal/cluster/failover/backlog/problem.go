package backlog

import (
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

// problemLag is the replication lag above which a follower reports a problem.
const problemLag = 10 * time.Second

// Problems returns a problem that names the cause if a follower is far behind.
func Problems(m api.MemberStatus) []api.Problem {
	lag, b := time.Duration(m.LagSeconds), Of(m)
	if m.State != api.StateFollower || lag <= problemLag || b == nil {
		return nil
	}
	return []api.Problem{{
		Name:   problem.ReplicationLags,
		Reason: fmt.Sprintf("this member is %v behind: it %v", lag.Round(time.Second), b),
		Hint:   hintFor(b.Cause),
	}}
}

func hintFor(cause api.Cause) string {
	switch cause {
	case api.CauseLock:
		return "a client that holds the lock is ended after replication.max_reader_delay, unless that is 0s; 'phxsql session end' ends it now"
	case api.CauseTransactions, api.CauseUnknown:
		return "if the backlog does not shrink, check this member's CPU and disk, and look for tables without a primary key in 'phxsql status'"
	}
	return "this ends when the member has applied that statement or transaction; do not restart it, because it would begin again"
}

// Promotion tells clients why they cannot connect, if the leader is applying its backlog before it becomes
// the master. Otherwise it returns "". The clients have not logged in, so the text names no table.
func Promotion(leader api.MemberStatus) string {
	if leader.State != api.StatePromoting || leader.LagTransactions == 0 {
		return ""
	}
	var left api.Estimate
	if leader.Backlog != nil {
		left = leader.Backlog.Remaining
	}
	return fmt.Sprintf("node %d was elected, and accepts writes once it has applied its backlog; transactions left: %d, time left: %v",
		leader.ID, leader.LagTransactions, left)
}
