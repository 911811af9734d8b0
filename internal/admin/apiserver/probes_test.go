package apiserver

import (
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
)

func TestProbesForLoadBalancersReflectRoleAndLag(t *testing.T) {
	master := api.MemberStatus{ID: 1, State: api.StateMaster, Master: true, Lease: api.Lease{Holder: 1}}
	follower := api.MemberStatus{ID: 1, State: api.StateFollower, Lease: api.Lease{Holder: 2}}
	late, alone := follower, follower
	late.LagSeconds = api.Seconds(6 * time.Second)
	alone.Lease = api.Lease{}
	hung := follower // a follower with a hung mysqld: its reported lag is stale, and its clients would block
	hung.Problems = []api.Problem{{Name: "engine_stalled"}}
	for _, c := range []struct {
		name                     string
		m                        api.MemberStatus
		primary, replica, recent int
	}{
		{"a master", master, 200, 503, 503},
		{"a follower", follower, 503, 200, 200},
		{"one that is late", late, 503, 200, 503},
		{"one that hears of no leader", alone, 503, 200, 503},
		{"one whose server hangs", hung, 503, 503, 503},
		{"a blank node", api.MemberStatus{ID: 1, State: api.StateBlank}, 503, 503, 503},
		{"a witness", api.MemberStatus{ID: 1, State: api.StateWitness, Lease: api.Lease{Holder: 2}}, 503, 503, 503},
		{"a node with new data", api.MemberStatus{ID: 1, State: api.StateVerifying, Lease: api.Lease{Holder: 2}}, 503, 503, 503},
	} {
		s := newServer(&fakeNode{status: api.Status{Self: 1, Members: []api.MemberStatus{c.m}}}, Options{})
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
