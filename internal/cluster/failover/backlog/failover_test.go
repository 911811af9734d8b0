package backlog

import (
	"fmt"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
)

func TestFailoverEstimateUsesFastestCandidate(t *testing.T) {
	ready := api.MemberStatus{Role: "voter", Alive: true, State: api.StateFollower, LagTransactions: 3}
	older := ready
	witness := ready
	learner := ready
	older.LagSeconds = api.Seconds(time.Minute)
	witness.Role = "witness"
	learner.Role = "learner"
	busy := func(left time.Duration) api.MemberStatus {
		m := ready
		m.Backlog = &api.Backlog{Cause: api.CauseStatement, Remaining: known(left)}
		return m
	}
	for want, others := range map[string][]api.MemberStatus{
		"none about 1.0s":                {ready, ready},
		"none about 2.0s":                {busy(time.Hour), ready},
		"statement about 21s":            {busy(time.Hour), busy(20 * time.Second)},
		"statement about 31s":            {older, busy(30 * time.Second)},
		"unknown unknown, at least 2.0s": {older, witness},
		"no_quorum <nil>":                {ready, learner, {Role: "voter"}},
		"no_candidate <nil>":             {witness, {Role: "voter", Alive: true, State: api.StateStarting}},
	} {
		members := append([]api.MemberStatus{{Role: "voter", Alive: true, Master: true}}, others...)
		f := Failover(Cluster{Members: members, Quorum: 2, Lease: time.Second})
		if got := fmt.Sprint(f.Cause, " ", f.Estimate); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
