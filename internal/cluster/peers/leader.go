package peers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/paxos"
)

// leaderWait is how long a request waits for a ready leader: about one election, plus a margin.
// leaderRetryInterval is the delay between attempts.
const (
	leaderWait          = 5 * time.Second
	leaderRetryInterval = 100 * time.Millisecond
)

// These error names mean that the request was not executed, because no leader was ready.
const (
	noLeader    = "no_leader"
	leaderMoved = "leader_moved"
	noMaster    = "no_master"
)

// LeaderMoved returns the error with which a node refuses a request after it has lost leadership.
func LeaderMoved() *api.Error {
	return api.Unavailable(leaderMoved, "the leader has changed", "try again")
}

// NotMaster returns the error with which a node refuses a request because it is not the master.
func NotMaster() *api.Error {
	return api.Unavailable("not_master", "this node is not the master", "retry when 'phxsql status' shows a master")
}

// CallLeader calls the method on the leader. If no leader is ready, for example during an election,
// CallLeader retries for up to leaderWait.
func (m Method[Req, Res]) CallLeader(ctx context.Context, p *Peers, req Req, res *Res) error {
	return retryUntilLeader(ctx, func() error { return m.callLeaderNow(ctx, p, req, res) })
}

// CallMaster calls the method on the master. If there is no master, CallMaster retries for up to
// leaderWait. The parameter "unless" names a node that must not be called: if that node is the
// master, CallMaster just returns nil.
func (m Method[Req, Res]) CallMaster(ctx context.Context, p *Peers, unless paxos.NodeID, req Req, res *Res) error {
	return retryUntilLeader(ctx, func() error {
		master := p.Master() // based on announcements, so the master may have failed since
		switch {
		case master == 0 || !p.Reaches(master):
			return api.Unavailable(noMaster, "no member currently accepts writes", "see the problems in 'phxsql status'")
		case unless == master:
			return nil
		}
		return wrapUnknownOutcome(master, m.Call(ctx, p, master, req, res))
	})
}

// AskMaster calls the method on the current master. Unlike CallMaster, it fails immediately if there
// is no master, because a user is waiting.
func (m Method[Req, Res]) AskMaster(ctx context.Context, p *Peers, req Req, res *Res) error {
	master := p.Master()
	if master == 0 {
		return api.Unavailable(noMaster, "no member serves as the master", "see the problems in 'phxsql status', then try again")
	}
	return m.Call(ctx, p, master, req, res)
}

// retryUntilLeader runs a request to the leader or the master. Shortly after a failure or an
// election, no member may be ready, so it retries for up to leaderWait.
func retryUntilLeader(ctx context.Context, ask func() error) error {
	until := time.Now().Add(leaderWait)
	err := ask()
	if err != nil && api.ToError(err).Name == leaderMoved { // the request may have waited for a switchover
		until = time.Now().Add(leaderWait)
	}
	for ; ; err = ask() {
		var named *api.Error
		if !errors.As(err, &named) || !slices.Contains([]string{noLeader, leaderMoved, noMaster}, named.Name) || !time.Now().Before(until) {
			return err
		}
		if retry.Sleep(ctx, leaderRetryInterval) != nil {
			return err
		}
	}
}

func (m Method[Req, Res]) callLeaderNow(ctx context.Context, p *Peers, req Req, res *Res) error {
	v := p.o.Group.Leader()
	switch {
	case v.Members.Blank():
		return api.Refused("blank", "this node does not belong to a cluster", "query a member of the cluster")
	case v.Leader == 0:
		return api.Unavailable(noLeader, "there is currently no leader", "a majority of the members must be up and able to reach each other")
	case !p.Reaches(v.Leader):
		return api.Unavailable(noLeader, fmt.Sprintf("the last known leader, member %d, is unreachable", v.Leader),
			"a majority of the members must be up and able to reach each other")
	}
	return wrapUnknownOutcome(v.Leader, m.Call(ctx, p, v.Leader, req, res))
}

// wrapUnknownOutcome converts the error of a call that got no response into an unknown_outcome
// error. If the called node responded with an error, that error is returned unchanged.
func wrapUnknownOutcome(by paxos.NodeID, err error) error {
	var named *api.Error
	var answered *transport.CallError
	if err == nil || errors.As(err, &named) || errors.As(err, &answered) {
		return err
	}
	return api.Unavailable("unknown_outcome", fmt.Sprintf("the leader, node %d, did not respond: %s", by, api.OneLine(err.Error())),
		"the outcome is unknown: check 'phxsql status', then retry").Because(err)
}
