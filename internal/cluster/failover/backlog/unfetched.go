package backlog

import (
	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
)

// fetchingGap is the number of log entries that a member must lack to count as still fetching the
// log. A member that keeps up lacks only the entries in flight, which are fewer.
const fetchingGap = 1000

// AddUnfetched corrects the status of a member that is still fetching the log. The lag that the
// member reports is too low, because it omits the entries that have not been fetched yet. The time
// to apply the backlog is unknown until those entries arrive.
func AddUnfetched(m *api.MemberStatus, master api.MemberStatus) {
	if master.Log.Chosen >= m.Log.Chosen+fetchingGap {
		addMissing(m, master)
	}
}

// CorrectLeaderless corrects the lag of the members that know of no leader. Such a member receives
// no log entries, so it does not know of the transactions that the others have committed since.
func CorrectLeaderless(members []api.MemberStatus) {
	for i := range members {
		m := &members[i]
		if !m.Alive || m.Lease.Holder != 0 {
			continue
		}
		for _, other := range members {
			if other.Alive && other.Log.Chosen > m.Log.Chosen {
				addMissing(m, other)
			}
		}
	}
}

// addMissing raises the lag of m to the number of transactions that only the other member has executed.
func addMissing(m *api.MemberStatus, other api.MemberStatus) {
	missing, otherErr := gtid.ParseSet(other.Engine.GTIDExecuted)
	executed, err := gtid.ParseSet(m.Engine.GTIDExecuted)
	if m.Engine.GTIDExecuted == "" || otherErr != nil || err != nil {
		return
	}
	missing.Subtract(executed)
	if missing.Count() > m.LagTransactions {
		m.LagTransactions = missing.Count()
		m.Backlog = &api.Backlog{Cause: api.CauseUnknown, Transactions: m.LagTransactions}
	}
}
