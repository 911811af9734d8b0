package backlog

import (
	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
)

// fetchingGap is the number of missing log entries from which a member counts as fetching the log. It
// exceeds what is in flight to a member that keeps up.
const fetchingGap = 1000

// AddUnfetched corrects the status of a member that is still fetching the log, and so has counted only
// a part of its lag. The time left is unknown until it has fetched the rest.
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
