package agent

import (
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
)

func TestStatusExplainsWhyClusterHasNoMaster(t *testing.T) {
	alter := &api.Backlog{Transactions: 2, Operation: &api.Operation{Kind: "ALTER TABLE", Table: "d.t", Progress: new(0.4)}}
	for want, leader := range map[string]api.MemberStatus{
		"no member has been elected yet":                        {ID: 3},
		"node 2 was elected, and its state is starting":         {ID: 2, State: api.StateStarting},
		"ALTER TABLE (table d.t, 40% done); time left: unknown": {ID: 2, State: api.StatePromoting, LagTransactions: 2, Backlog: alter},
		"has 9 transactions to apply and reports no details; time le": {ID: 2,
			State: api.StatePromoting, LagTransactions: 9, LagSeconds: api.Seconds(time.Hour)},
	} {
		leader.Alive = true
		p := noMaster(api.Status{Outage: &api.Outage{Leader: 2, Seconds: new(api.Seconds(7 * time.Minute))}, Members: []api.MemberStatus{leader}})
		if !strings.Contains(p.Reason, "for 7m0s") || !strings.Contains(p.Hint, want) {
			t.Errorf("want %q in %+v", want, p)
		}
	}
}

func TestOutageDistinguishesElectedLeaderFromOldLeaseHolder(t *testing.T) {
	const master, next = 1, 2
	for _, c := range []struct {
		leader api.MemberStatus
		want   api.Outage
		hint   string
	}{
		{api.MemberStatus{ID: master, Lease: api.Lease{Holder: master}}, api.Outage{LeaseHolder: master}, "node 1 is unreachable"},
		{api.MemberStatus{ID: next, Lease: api.Lease{Holder: next}}, api.Outage{LeaseHolder: next}, "node 2 is unreachable"},
		{api.MemberStatus{ID: master, Alive: true, State: api.StateStarting}, api.Outage{LeaseHolder: master}, "still holds the lease"},
		{api.MemberStatus{ID: master, Alive: true, State: api.StateDemoting, Lease: api.Lease{Holder: master}},
			api.Outage{LeaseHolder: master}, "still holds the lease"},
		{api.MemberStatus{ID: next, Alive: true, State: api.StateStarting}, api.Outage{}, "no member has been elected yet"},
		{api.MemberStatus{ID: next, Alive: true, State: api.StatePromoting, Lease: api.Lease{Holder: next}}, api.Outage{Leader: next}, "node 2 was elected"},
		{api.MemberStatus{ID: master, Alive: true, State: api.StatePromoting, Lease: api.Lease{Holder: master}},
			api.Outage{Leader: master}, "node 1 was elected"},
	} {
		members := []api.MemberStatus{c.leader}
		got := outageUnder(c.leader.ID, master, members)
		if hint := outageHint(got, members); *got != c.want || !strings.Contains(hint, c.hint) {
			t.Errorf("%+v: %+v, %q; want %+v, %q", c.leader, *got, hint, c.want, c.hint)
		}
	}
}
