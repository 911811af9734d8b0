package api

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// A partitioned node must not claim that there is no master, because the other members may have
// one.
func TestPartitionedNodeExplainsNoMasterError(t *testing.T) {
	c := &CutOff{Since: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), Hears: []paxos.NodeID{}, OtherVoters: 2, Ask: []string{"db1:3309", "db2:3309"}}
	n := &fakeNode{status: Status{Self: 3, CutOff: c},
		err: Unavailable("no_master", "no member currently accepts writes", "see the problems in 'phxsql status'")}
	cl := client(t, serve(t, &statusOKNode{n}, nil, nil))
	_, err := cl.Switchover(t.Context(), "")
	if e := toError(err); e.Name != "no_master" || e.Status != http.StatusServiceUnavailable ||
		!strings.HasPrefix(e.Reason, "this node reaches none of the 2 other voters, and has had no quorum since 2026-01-02 03:04:05 UTC") ||
		!strings.Contains(e.Hint, "--addr db1:3309,db2:3309") {
		t.Errorf("%+v", e)
	}
	n.status.CutOff = nil
	if _, err := cl.Switchover(t.Context(), ""); err == nil || err.Error() != "no member currently accepts writes" {
		t.Errorf("error of a node that reaches a quorum: %v", err)
	}
}

// statusOKNode returns its status even while its other methods fail.
type statusOKNode struct{ *fakeNode }

func (a *statusOKNode) Status(context.Context) (Status, error) { return a.status, nil }

// An error with several causes must not look like several messages.
func TestAReasonIsOneLine(t *testing.T) {
	e := toError(errors.Join(errors.New("not connected"), errors.New("no route to host")))
	if e.Reason != "not connected; no route to host" {
		t.Errorf("%q", e.Reason)
	}
}

// A request to end a session on a failed member fails immediately, rather than timing out.
func TestEndSessionFailsFastOnUnreachableMember(t *testing.T) {
	n := &sessionNode{fakeNode: &fakeNode{status: Status{Self: 1, Members: []MemberStatus{{ID: 1, Alive: true}, {ID: 2, AdminAddr: "db2:3309"}}}}}
	c := client(t, serve(t, n, nil, nil))
	_, err := c.EndSession(t.Context(), EndRequest{Server: 2, ID: 7})
	if e := toError(err); e.Name != "member_down" || !strings.Contains(e.Hint, "--addr db2:3309") || n.ended != 0 {
		t.Errorf("%+v, ended %d", e, n.ended)
	}
	if _, err := c.EndSession(t.Context(), EndRequest{Server: 1, ID: 7}); err != nil || n.ended != 7 {
		t.Errorf("%v, ended %d", err, n.ended)
	}
}

// sessionNode records the session that it was asked to end.
type sessionNode struct {
	*fakeNode
	ended uint32
}

func (*sessionNode) Sessions(context.Context) (SessionList, error) { return SessionList{}, nil }

func (n *sessionNode) EndSession(_ context.Context, req EndRequest) (EndResult, error) {
	n.ended = req.ID
	return EndResult{}, nil
}
