package membership

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/capacity"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/paxos"
)

// ChangeRole changes a learner to a voter, or vice versa. It can be called on any member. A leader
// transfers leadership before it becomes a learner.
func (s *Service) ChangeRole(ctx context.Context, who, role string) (api.MembersResult, error) {
	var res api.MembersResult
	if r := api.RoleOf(role); r != paxos.Voter && r != paxos.Learner {
		return res, api.BadRequest("bad_role", fmt.Sprintf("%q is not a valid role for a member with data", role), "use voter or learner")
	}
	id, err := s.o.Planned.Find(who)
	if err != nil {
		return res, err
	}
	var harm api.Harm
	if role == api.RoleName(paxos.Learner) {
		if harm, err = s.transferLeadershipFrom(ctx, id, capacity.Change{Roles: capacity.Roles{id: paxos.Learner}}); err != nil {
			return res, err
		}
	}
	err = callRole.CallLeader(ctx, s.o.Peers, roleRequest{id, role}, &res)
	res.Harm = harm
	return res, harm.AddTo(err)
}

func (s *Service) onRole(ctx context.Context, _ paxos.NodeID, req roleRequest) (api.MembersResult, error) {
	current := s.o.Group.Leader().Members.List
	list, err := withRole(current, req, s.o.Self)
	if err == nil && req.Role == api.RoleName(paxos.Voter) && !slices.Equal(list, current) {
		announced, alive := s.o.Peers.Alive(req.ID)
		if err = checkCanVote(req.ID, announced.Member, alive); err == nil {
			err = s.checkCaughtUp(ctx, req.ID)
		}
	}
	if err != nil {
		return api.MembersResult{}, err
	}
	change := capacity.Change{Roles: capacity.Roles{req.ID: api.RoleOf(req.Role)}}
	res, err := s.changeMembers(ctx, change, func(ms paxos.Members) ([]paxos.Member, error) { return withRole(ms.List, req, s.o.Self) })
	if err == nil { // the operator's next command relies on the member's announcement
		_, _ = retry.Within(ctx, peers.AnnouncedWithin, 10*time.Millisecond, func() (bool, error) {
			announced, alive := s.o.Peers.Alive(req.ID)
			return !alive || announced.Member.Role == req.Role, nil
		})
	}
	return res, err
}

// withRole returns the member list after a role change. The parameter self is this node, which is
// the leader.
func withRole(list []paxos.Member, req roleRequest, self paxos.NodeID) ([]paxos.Member, error) {
	list = slices.Clone(list)
	k := slices.IndexFunc(list, func(m paxos.Member) bool { return m.ID == req.ID })
	want := api.RoleOf(req.Role)
	switch {
	case k < 0:
		return nil, api.NotFound("unknown_member", fmt.Sprintf("%d is not a member", req.ID), "'phxsql member list' shows the members")
	case list[k].Role == paxos.Witness:
		return nil, api.Refused("no_data", fmt.Sprintf("member %d is a witness and has no data", req.ID),
			"replace it with a node that stores data: phxsql join --replace")
	case want == paxos.Learner && req.ID == self:
		return nil, api.Refused("leads", "the leader cannot demote itself", "run 'phxsql switchover' first")
	}
	list[k].Role = want
	return list, nil
}

// checkCanVote returns an error unless the member is a running follower. Only a running follower
// may become a voter.
func checkCanVote(id paxos.NodeID, m api.MemberStatus, alive bool) error {
	switch {
	case !alive:
		return api.Refused("not_up", fmt.Sprintf("member %d is not up", id), "start it first")
	case m.State != api.StateFollower:
		return api.Refused("not_caught_up", fmt.Sprintf("member %d is %s, not a follower", id, m.State), "wait until 'phxsql status' shows it as a follower")
	}
	return nil
}

// checkCaughtUp returns an error if a member with data lags too much to become a voter, because it
// would slow down the cluster. The member must receive and apply the log up to its current end
// within peers.NearLag. The limit is a duration and not a number of transactions, so that a high
// write rate alone does not cause a rejection.
func (s *Service) checkCaughtUp(ctx context.Context, id paxos.NodeID) error {
	near, cancel := context.WithTimeout(ctx, peers.NearLag)
	defer cancel()
	err := s.o.AwaitApplied(near, id, s.o.Group.Chosen())
	if err == nil || ctx.Err() != nil {
		return err
	}
	return api.Refused("not_caught_up", fmt.Sprintf("member %d did not catch up within %v", id, peers.NearLag),
		"wait until its replication lag in 'phxsql status' is low, or until the write load decreases").Because(err)
}
