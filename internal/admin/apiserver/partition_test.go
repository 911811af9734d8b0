package apiserver

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/paxos"
)

// A partitioned node must not claim that there is no master, because the other members may have
// elected a master.
func TestPartitionedNodeDoesNotClaimClusterHasNoMaster(t *testing.T) {
	c := &api.Partition{
		Since: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), Reachable: []paxos.NodeID{}, OtherVoters: 2,
		AdminAddrs: []string{"db1:3309", "db2:3309"},
	}
	n := &fakeNode{status: api.Status{Self: 3, Partition: c},
		err: api.Unavailable("no_master", "no member currently accepts writes", "see the problems in 'phxsql status'")}
	cl := client(t, serve(t, n, Options{Status: func(context.Context) (api.Status, error) { return n.status, nil }}))
	_, err := api.Switchover.Call(t.Context(), cl, api.SwitchoverRequest{})
	if e := api.ToError(err); e.Name != "no_master" || e.Status != http.StatusServiceUnavailable ||
		!strings.HasPrefix(e.Reason, "this node reaches none of the 2 other voters, and has had no quorum since 2026-01-02 03:04:05 UTC") ||
		!strings.Contains(e.Hint, "--addr db1:3309,db2:3309") {
		t.Errorf("%+v", e)
	}
	n.status.Partition = nil
	if _, err := api.Switchover.Call(t.Context(), cl, api.SwitchoverRequest{}); err == nil || err.Error() != "no member currently accepts writes" {
		t.Errorf("error of a node that reaches a quorum: %v", err)
	}
}

// A request to end a session on a failed member fails immediately, rather than timing out.
func TestEndingSessionOnUnreachableMemberFailsImmediately(t *testing.T) {
	n := &fakeNode{status: api.Status{Self: 1, Members: []api.MemberStatus{{ID: 1, Alive: true}, {ID: 2, AdminAddr: "db2:3309"}}}}
	var ended uint32
	end := HandleEndSession(func(_ context.Context, req api.EndSessionRequest) (api.EndSessionResult, error) {
		ended = req.ID
		return api.EndSessionResult{}, nil
	})
	c := client(t, serve(t, n, Options{Handlers: []Handler{end}}))
	_, err := api.EndSession.Call(t.Context(), c, api.EndSessionRequest{Server: 2, ID: 7})
	if e := api.ToError(err); e.Name != "member_down" || !strings.Contains(e.Hint, "--addr db2:3309") || ended != 0 {
		t.Errorf("%+v, ended %d", e, ended)
	}
	if _, err := api.EndSession.Call(t.Context(), c, api.EndSessionRequest{Server: 1, ID: 7}); err != nil || ended != 7 {
		t.Errorf("%v, ended %d", err, ended)
	}
}
