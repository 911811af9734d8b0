package backlog

import (
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/paxos"
)

func TestLagIncludesUnfetchedLogEntries(t *testing.T) {
	const uuid = "11111111-1111-1111-1111-111111111111"
	master := api.MemberStatus{Log: api.Log{Chosen: 40_000}, Engine: api.Engine{GTIDExecuted: uuid + ":1-40000"}}
	for chosen, want := range map[paxos.Instance]uint64{9000: 39_000, 39_990: 8000} {
		m := api.MemberStatus{LagTransactions: 8000, Log: api.Log{Chosen: chosen}, Engine: api.Engine{GTIDExecuted: uuid + ":1-1000"}}
		AddUnfetched(&m, master)
		if m.LagTransactions != want || (m.Backlog != nil) != (want > 8000) {
			t.Errorf("with %d entries: lag %d and backlog %+v, want lag %d", chosen, m.LagTransactions, m.Backlog, want)
		}
	}
}
