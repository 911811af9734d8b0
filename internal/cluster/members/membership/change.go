package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/capacity"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/consensus/host"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// changeTimeout is the timeout for a membership change.
const changeTimeout = 30 * time.Second

// Membership RPCs to the leader. All are idempotent.
var (
	callAdd     = peers.Declare[api.AddRequest, api.MembersResult]("member_add") // add a new, running node as a learner
	callPromote = peers.Declare[promoteRequest, peers.Nothing]("member_promote") // assign a caught-up member its final role
	callRemove  = peers.Declare[removeRequest, api.MembersResult]("member_remove")
	callRole    = peers.Declare[roleRequest, api.MembersResult]("member_role") // change a learner to a voter, or vice versa
)

type promoteRequest struct {
	ID      paxos.NodeID `json:"id"`
	Role    string       `json:"role"`
	Replace paxos.NodeID `json:"replace,omitempty"` // the member to remove in the same membership change
}

type removeRequest struct {
	ID    paxos.NodeID `json:"id"`
	Force bool         `json:"force"`
}

func (r removeRequest) change() capacity.Change {
	return capacity.Change{Roles: capacity.Roles{r.ID: 0}, AcceptQuorumLoss: r.Force}
}

type roleRequest struct {
	ID   paxos.NodeID `json:"id"`
	Role string       `json:"role"`
}

// AddMember adds a node to the cluster. It can be called on any member.
func (s *Service) AddMember(ctx context.Context, req api.AddRequest) (api.MembersResult, error) {
	var res api.MembersResult
	return res, callAdd.CallLeader(ctx, s.o.Peers, req, &res)
}

// RemoveMember removes a member. It can be called on any member. A leader transfers leadership
// before it is removed.
func (s *Service) RemoveMember(ctx context.Context, who string, force bool) (api.MembersResult, error) {
	var res api.MembersResult
	id, err := s.o.Planned.Find(who)
	if err != nil {
		return res, err
	}
	req := removeRequest{id, force}
	harm, err := s.transferLeadershipFrom(ctx, id, req.change())
	if err != nil {
		return res, err
	}
	err = callRemove.CallLeader(ctx, s.o.Peers, req, &res)
	res.Harm = harm
	return res, harm.AddTo(err)
}

// transferLeadershipFrom moves the master role and leadership away from the given member, if that
// member is the leader, and the cluster can afford the change that is to follow.
func (s *Service) transferLeadershipFrom(ctx context.Context, id paxos.NodeID, change capacity.Change) (harm api.Harm, err error) {
	if s.o.Group.Leader().Leader != id {
		return harm, nil
	}
	asked := false
	_, err = retry.Within(ctx, changeTimeout, 10*time.Millisecond, func() (bool, error) {
		leader := s.o.Group.Leader().Leader
		if asked || leader != id || s.o.Peers.Master() != id || !s.o.Peers.Reaches(id) { // it may still be promoting its server
			return leader != id && leader != 0, nil
		}
		asked = true
		harm, err = s.o.Planned.StepDown(ctx, id, change)
		return false, err
	})
	if ctx.Err() != nil {
		return harm, api.Unavailable("still_leads", fmt.Sprintf("member %d is still the leader", id), "run 'phxsql switchover' first")
	}
	return harm, err
}

// onAdd runs on the leader, and adds a new, running node as a learner. The node then obtains the
// data. Once it has caught up, it asks for the role that it is meant to have, such as voter.
func (s *Service) onAdd(ctx context.Context, _ paxos.NodeID, req api.AddRequest) (api.MembersResult, error) {
	if err := s.Admit(ctx, req); err != nil { // may block, so it runs outside the change lock
		return api.MembersResult{}, err
	}
	return s.changeMembers(ctx, capacity.Change{}, func(ms paxos.Members) ([]paxos.Member, error) { return s.withNew(ctx, ms, req) })
}

// withNew invites a new node, and returns the member list with that node added. The list is
// unchanged if the node is already a member.
func (s *Service) withNew(ctx context.Context, ms paxos.Members, req api.AddRequest) ([]paxos.Member, error) {
	n, err := s.admit(ms, req)
	if err != nil {
		return nil, err
	}
	known, again := ms.Find(req.ID)
	ans, err := s.invite(ctx, ms, req, n.replace)
	if err != nil {
		return nil, err
	}
	if again && known.Log != ans.Log {
		return nil, n.used.taken(fmt.Sprintf("member %d already exists, with a different log", req.ID))
	}
	if again {
		return ms.List, nil
	}
	if err := s.admitStorage(req.ID, ans); err != nil {
		return nil, err
	}
	if api.RoleOf(req.Role) != paxos.Witness {
		if err := s.o.AdmitEngine(ans.Engine); err != nil {
			return nil, err
		}
	}
	if err := s.o.Keys.register(ctx, req.ID, ans.Key); err != nil {
		return nil, err
	}
	list := slices.Clone(ms.List)
	if n.dead {
		if err := s.recordRemoval(ctx, n.replace); err != nil {
			return nil, err
		}
		list = slices.DeleteFunc(list, func(m paxos.Member) bool { return m.ID == n.replace })
	}
	return append(list, paxos.Member{ID: req.ID, Role: paxos.Learner, Log: ans.Log, Addr: req.Peer, Name: cmp.Or(req.Name, ans.Name)}), nil
}

// invite connects to a new node, sends it the member list, and obtains its log identity.
func (s *Service) invite(ctx context.Context, ms paxos.Members, req api.AddRequest, replace paxos.NodeID) (joinAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	s.o.Roster.addInvited(req.ID, req.Peer)
	defer s.o.Roster.removeInvited(req.ID)
	var ans joinAnswer
	invitation := joinRequest{Cluster: ms.Cluster, Role: req.Role, Replace: replace}
	for _, m := range ms.List {
		invitation.Members = append(invitation.Members, api.InitMember{ID: m.ID, Peer: m.Addr, Name: m.Name})
	}
	if err := s.callNew(ctx, req.ID, invitation, &ans); err != nil {
		if _, ok := errors.AsType[*api.Error](err); ok {
			return ans, err
		}
		if errors.Is(err, transport.ErrWrongRelease) {
			return ans, api.Refused(problem.WrongRelease, fmt.Sprintf("node %d runs an earlier release than the cluster's version allows", req.ID),
				"install the members' release of PhxSQL on its machine").Because(err)
		}
		return ans, unreachable(req.ID, req.Peer, err, "it must be running with this cluster's secret; check that the members can reach its peer address")
	}
	if ans.Cluster != "" && ans.Cluster != ms.Cluster {
		return ans, api.Refused(problem.OtherCluster, fmt.Sprintf("node %d belongs to cluster %s", req.ID, ans.Cluster),
			"give it an empty data directory if its data is not needed")
	}
	return ans, nil
}

// onPromote runs on the leader, and gives a joining member the role that it requested, such as
// voter. The member sends this request when it considers itself caught up.
func (s *Service) onPromote(ctx context.Context, _ paxos.NodeID, req promoteRequest) (peers.Nothing, error) {
	change := capacity.Change{Roles: capacity.Roles{req.ID: api.RoleOf(req.Role), req.Replace: 0}}
	if req.Replace == s.o.Self {
		if _, err := s.o.Planned.StepDown(ctx, s.o.Self, change); err != nil {
			return peers.Nothing{}, err
		}
		return peers.Nothing{}, api.Unavailable("leader_moves",
			"the member to be replaced was the leader; another member has taken over", "retried automatically")
	}
	if api.RoleOf(req.Role) == paxos.Voter {
		if err := s.checkCaughtUp(ctx, req.ID); err != nil {
			return peers.Nothing{}, err
		}
	}
	_, err := s.changeMembers(ctx, change, func(ms paxos.Members) ([]paxos.Member, error) {
		list := slices.Clone(ms.List)
		k := slices.IndexFunc(list, func(m paxos.Member) bool { return m.ID == req.ID })
		if k < 0 || api.RoleOf(req.Role) == 0 {
			return nil, api.NotFound("unknown_member", fmt.Sprintf("%d is not a member", req.ID), "it was removed in the meantime")
		}
		list[k].Role = api.RoleOf(req.Role)
		list = slices.DeleteFunc(list, func(m paxos.Member) bool { return m.ID == req.Replace })
		if err := s.recordRemoval(ctx, req.Replace); err != nil {
			return nil, err
		}
		s.lingerConnection(ms, req.Replace)
		return list, nil
	})
	return peers.Nothing{}, err
}

func (s *Service) onRemove(ctx context.Context, _ paxos.NodeID, req removeRequest) (api.MembersResult, error) {
	if req.ID == s.o.Self {
		return api.MembersResult{}, api.Refused("leads", "the leader cannot remove itself", "run 'phxsql switchover' first")
	}
	return s.changeMembers(ctx, req.change(), func(ms paxos.Members) ([]paxos.Member, error) {
		list := slices.DeleteFunc(slices.Clone(ms.List), func(m paxos.Member) bool { return m.ID == req.ID })
		if err := s.recordRemoval(ctx, req.ID); err != nil {
			return nil, err
		}
		s.lingerConnection(ms, req.ID) // the removed member may be the caller, and must receive the response
		return list, nil
	})
}

// lingerConnection briefly keeps the connection to a member that is being removed, so that the
// member learns of its removal.
func (s *Service) lingerConnection(ms paxos.Members, id paxos.NodeID) {
	m, ok := ms.Find(id)
	if !ok {
		return
	}
	s.o.Roster.addInvited(m.ID, m.Addr)
	time.AfterFunc(removalLinger, func() {
		s.o.Roster.removeInvited(m.ID)
		s.o.Transport.Recheck()
	})
}

// removalLinger is how long a removed member stays connected.
const removalLinger = 2 * time.Second

// memberEdit returns the member list after a change.
type memberEdit func(paxos.Members) ([]paxos.Member, error)

// changeMembers edits the member list on the leader, if the cluster can afford the change.
func (s *Service) changeMembers(ctx context.Context, change capacity.Change, edit memberEdit) (api.MembersResult, error) {
	err := s.o.Planned.Admit(ctx, change, func() error { return s.proposeMembers(ctx, edit) })
	return result(s.o.Group.Leader().Members), err
}

// proposeMembers proposes the edited member list to the log, and returns when a quorum has stored it.
func (s *Service) proposeMembers(ctx context.Context, edit memberEdit) error {
	was := s.o.Group.Leader().Members
	list, err := edit(was)
	if err != nil {
		return err
	}
	list = slices.SortedFunc(slices.Values(list), func(x, y paxos.Member) int { return cmp.Compare(x.ID, y.ID) })
	want := paxos.Members{Cluster: was.Cluster, List: list}
	if slices.Equal(want.List, was.List) {
		return nil
	}
	err = s.o.Group.ProposeMembers(was, want)
	if errors.Is(err, host.ErrNotLeader) {
		return peers.LeaderMoved()
	}
	if err != nil {
		return err
	}
	s.o.Logger.Info("membership change requested", telemetry.KeyMembers, describeMembers(want))
	for {
		changed := s.o.Group.Changed()
		now := s.o.Group.Leader().Members
		switch {
		case slices.Equal(now.List, want.List):
			return nil
		case !slices.Equal(now.List, was.List):
			return api.Refused("other_change", "a concurrent membership change took precedence", "check 'phxsql member list' and retry")
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return api.Unavailable("unknown_outcome",
				"the change was not committed in time", "check 'phxsql member list'; a majority must be up")
		}
	}
}

func result(ms paxos.Members) api.MembersResult {
	res := api.MembersResult{Cluster: ms.Cluster}
	for _, m := range ms.List {
		res.Members = append(res.Members, api.Member{ID: m.ID, Role: api.RoleName(m.Role), Peer: m.Addr, Name: m.Name})
	}
	return res
}
