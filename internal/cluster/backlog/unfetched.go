package backlog

import (
	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
)

// fetchingGap is how many log entries a member must be missing to count as still fetching the log.
// It is larger than the number of entries in flight to a member that keeps up.
const fetchingGap = 1000

// AddUnfetched corrects the status of a member that is still fetching the log. The lag that such a
// member reports omits the entries that it has not fetched yet. Its remaining time is unknown until
// it has fetched them.
func AddUnfetched(m *api.MemberStatus, master api.MemberStatus) {
	if m.Engine.GTIDExecuted == "" || master.Log.Chosen < m.Log.Chosen+fetchingGap {
		return
	}
	missing, masterErr := gtid.ParseSet(master.Engine.GTIDExecuted)
	executed, err := gtid.ParseSet(m.Engine.GTIDExecuted)
	if masterErr != nil || err != nil {
		return
	}
	if missing.Subtract(executed); missing.Count() > m.LagTransactions {
		m.LagTransactions = missing.Count()
		m.Backlog = &api.Backlog{Cause: api.CauseUnknown, Transactions: m.LagTransactions}
	}
}
