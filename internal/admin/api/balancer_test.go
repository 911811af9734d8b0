package api

import (
	"testing"
	"time"
)

func TestLoadBalancersFindNodes(t *testing.T) {
	master := MemberStatus{ID: 1, State: StateMaster, Master: true, Lease: Lease{Holder: 1}}
	follower := MemberStatus{ID: 1, State: StateFollower, Lease: Lease{Holder: 2}}
	late, alone := follower, follower
	late.LagSeconds = Seconds(6 * time.Second)
	alone.Lease = Lease{}
	hung := follower // its last known lag is stale, and clients would block on it
	hung.Problems = []Problem{{Name: "engine_stalled"}}
	for _, c := range []struct {
		name                     string
		m                        MemberStatus
		primary, replica, recent int
	}{
		{"a master", master, 200, 503, 503},
		{"a follower", follower, 503, 200, 200},
		{"one that is late", late, 503, 200, 503},
		{"one that hears of no leader", alone, 503, 200, 503},
		{"one whose server hangs", hung, 503, 503, 503},
		{"a blank node", MemberStatus{ID: 1, State: StateBlank}, 503, 503, 503},
		{"a witness", MemberStatus{ID: 1, State: StateWitness, Lease: Lease{Holder: 2}}, 503, 503, 503},
		{"a node with new data", MemberStatus{ID: 1, State: StateProving, Lease: Lease{Holder: 2}}, 503, 503, 503},
	} {
		s := NewServer(ServerOptions{Node: &fakeNode{status: Status{Self: 1, Members: []MemberStatus{c.m}}}})
		for path, want := range map[string]int{"/primary": c.primary, "/replica": c.replica, "/replica?max_lag=5s": c.recent} {
			if rec := serveRequest(s, "GET", path, ""); rec.Code != want {
				t.Errorf("%s: %s is %d, want %d", c.name, path, rec.Code, want)
			}
		}
		for _, wrong := range []string{"5", "-1s", "soon"} {
			if rec := serveRequest(s, "GET", "/replica?max_lag="+wrong, ""); rec.Code != 400 {
				t.Errorf("max_lag=%s is %d: %s", wrong, rec.Code, rec.Body)
			}
		}
	}
}
