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

func TestMemberWithoutLeaderLagsBehindOthers(t *testing.T) {
	const uuid = "11111111-1111-1111-1111-111111111111"
	member := func(leader paxos.NodeID, chosen paxos.Instance, executed string) api.MemberStatus {
		return api.MemberStatus{Alive: true, Lease: api.Lease{Holder: leader}, Log: api.Log{Chosen: chosen}, Engine: api.Engine{GTIDExecuted: executed}}
	}
	members := []api.MemberStatus{member(1, 100, uuid+":1-100"), member(1, 99, uuid+":1-99"), member(0, 20, uuid+":1-20"), member(0, 20, "")}
	CorrectLeaderless(members)
	for i, want := range []uint64{0, 0, 80, 0} {
		if got := members[i].LagTransactions; got != want {
			t.Errorf("member %d lags by %d transactions, want %d", i+1, got, want)
		}
	}
}
