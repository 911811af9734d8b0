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
	if m.Engine.GTIDExecuted == "" || master.Log.Chosen < m.Log.Chosen+fetchingGap {
		return
	}
	missing, masterErr := gtid.ParseSet(master.Engine.GTIDExecuted)
	executed, err := gtid.ParseSet(m.Engine.GTIDExecuted)
	if masterErr != nil || err != nil {
		return
	}
	missing.Subtract(executed)
	if missing.Count() > m.LagTransactions {
		m.LagTransactions = missing.Count()
		m.Backlog = &api.Backlog{Cause: api.CauseUnknown, Transactions: m.LagTransactions}
	}
}
