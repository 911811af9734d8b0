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
		p := noMaster(api.Status{Outage: &api.Outage{Leader: 2, Seconds: new(api.Seconds(7 * time.Minute))}, Members: []api.MemberStatus{leader}})
		if !strings.Contains(p.Reason, "for 7m0s") || !strings.Contains(p.Hint, want) {
			t.Errorf("want %q in %+v", want, p)
		}
	}
}
