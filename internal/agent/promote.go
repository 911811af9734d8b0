package agent

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/paxos"
)

// callPromote is the peer call that asks a member to become the master although its data differs or is
// unverified.
var callPromote = peers.Declare[api.PromoteRequest, api.PromoteResult]("promote")

// promote serves api.Promote, which forces the promotion of a member. It can be called on any member.
func (a *Agent) promote(ctx context.Context, req api.PromoteRequest) (res api.PromoteResult, err error) {
	target, err := a.planned.Find(req.Member)
	if err != nil {
		return res, err
	}
	if !a.peers.Reaches(target) {
		return res, api.Unavailable("target_down", "the member is not reachable", "start it, or check the network between the members")
	}
	if err := callPromote.Call(ctx, a.peers, target, req, &res); err != nil {
		return res, explainRefusedPromotion(err, cutOff(a, a.group.Leader().Members, time.Now()))
	}
	res.Master = target
	return res, nil
}

// explainRefusedPromotion replaces a refusal that concerns the member's data, if the real obstacle is a
// partition. The partition is nil if there is none.
func explainRefusedPromotion(err error, partition *api.Partition) error {
	switch name := api.ToError(err).Name; {
	case partition == nil || (name != "target_eligible" && name != "confirmation_required"):
		return err
	case partition.Leader != 0:
		return api.Refused("eligible_member", fmt.Sprintf("the other members follow member %d, which this node cannot reach", partition.Leader),
			partition.Problem().Hint)
	}
	return api.Unavailable("no_quorum", "no member can become the master without a quorum, and this node cannot reach one", partition.Problem().Hint)
}

func (a *Agent) onPromote(ctx context.Context, _ paxos.NodeID, req api.PromoteRequest) (api.PromoteResult, error) {
	// If the server has skipped a transaction, durably mark its data as unverified before the
	// promotion. The promotion fills the gap in the server's GTID set, which is the only other
	// evidence of the skipped transaction. Without the mark, a promotion that fails midway could
	// leave no trace of the loss.
	if last := a.loop.Last(); req.AcceptDataLoss && last != nil && last.Skipped != "" {
		if err := a.checker.Eligibility.MarkUnverified(ctx, last.Skipped); err != nil {
			return api.PromoteResult{}, err
		}
	}
	risk, err := a.loop.Promote(ctx, req.AcceptDataLoss)
	return api.PromoteResult{Reason: risk}, err
}

// noEligibleMember returns a problem if the cluster has no master because every running voter is
// ineligible, that is, has data that differs or is unverified.
func noEligibleMember(members []api.MemberStatus) (api.Problem, bool) {
	var risks, down []string
	for _, m := range members {
		switch {
		case api.RoleOf(m.Role) != paxos.Voter:
		case !m.Alive || (m.Ineligible == "" && m.State == api.StateFaulty):
			down = append(down, fmt.Sprint("node ", m.ID))
		case m.Ineligible == "":
			return api.Problem{}, false
		default:
			risks = append(risks, fmt.Sprintf("node %d: %s", m.ID, m.Ineligible))
		}
	}
	hint := "'phxsql promote MEMBER --accept data_loss' makes a member the master anyway; its rows then replace those of all other members"
	if len(down) > 0 {
		hint = "restart " + strings.Join(down, " or ") + ", whose data may be correct. If that is impossible, " + hint
	}
	return api.Problem{
		Name: problem.NoEligibleMember, Hint: hint,
		Reason: "no running member is promoted automatically, because acknowledged changes could be lost: " + strings.Join(risks, "; "),
	}, len(risks) > 0
}
