package agent

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/failover/control"
	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/cluster/failover/placement"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/cluster/verify/consistency"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/paxos"
)

// callSwitchover is the peer call that asks the master to transfer leadership.
var callSwitchover = peers.Declare[switchoverRequest, peers.Nothing]("switchover")

type switchoverRequest struct {
	To paxos.NodeID `json:"to"` // 0 means any member
}

// switchovers serves requests to make another member the master.
type switchovers struct {
	peers      *peers.Peers
	loop       *control.Control
	checker    *consistency.Checker
	settings   func() *config.Config
	paused     func() bool // whether failover is paused
	members    func() []api.MemberStatus
	preference *placement.Preference
}

// register installs the handlers of the peer calls.
func (s *switchovers) register() *switchovers {
	callSwitchover.Handle(s.peers, s.onSwitchover)
	callPromote.Handle(s.peers, s.onPromote)
	return s
}

func (s *switchovers) onSwitchover(ctx context.Context, _ paxos.NodeID, req switchoverRequest) (peers.Nothing, error) {
	if err := s.checkNotPaused(req.To); err != nil {
		return peers.Nothing{}, err
	}
	deadline := time.Now().Add(consistency.SettleLimit)
	for {
		target, err := s.checker.AwaitSwitchoverTarget(ctx, req.To, deadline)
		if err != nil {
			return peers.Nothing{}, err
		}
		limits := s.settings().Switchover
		err = s.loop.Switchover(ctx, target, limits.Limit.D(), limits.Drain.D())
		if refusal, ok := errors.AsType[*api.Error](err); !ok || !s.retriable(refusal) || time.Now().After(deadline) {
			return peers.Nothing{}, err
		}
		// The switchover was abandoned because the target's rows must first be compared or
		// repaired. For example, an ALTER TABLE may have committed while sessions were being
		// drained. This node remains the master, so wait until it serves clients again, and then
		// retry.
		for !isMaster(s.loop.Last()) && time.Now().Before(deadline) {
			if err := retry.Sleep(ctx, 10*time.Millisecond); err != nil {
				return peers.Nothing{}, err
			}
		}
	}
}

// checkNotPaused refuses a switchover while failover is paused, before any session is drained.
func (s *switchovers) checkNotPaused(to paxos.NodeID) error {
	switch {
	case !s.paused():
		return nil
	case to == 0:
		return api.RefusedByPause("no_target")
	}
	return api.RefusedByPause("target_not_able")
}

// retriable reports whether a failed switchover is worth retrying. A retry can succeed if the
// switchover failed only because the target's data must first be compared or repaired.
func (s *switchovers) retriable(refusal *api.Error) bool {
	return refusal.Name == consistency.UnverifiedName || (refusal.Name == "target_lost" && slices.ContainsFunc(s.members(), func(m api.MemberStatus) bool {
		an, alive := s.peers.Alive(m.ID)
		return alive && an.Repairing
	}))
}

// objection returns a problem if the given member must not become the master yet. That is the case
// if a table was altered, and the member's copy of the table has not been verified since. The
// method implements control.Options.Veto.
func (s *switchovers) objection(to paxos.NodeID) decide.Problem {
	if refusal := s.checker.Unverified(to); refusal != nil {
		return decide.Problem{Name: refusal.Name, Reason: refusal.Reason, Hint: refusal.Hint}
	}
	return decide.Problem{}
}

// Switchover makes a member the master. It can be called on any member. If the caller names the
// target, the target stays the master afterward: the cluster does not switch back automatically to
// the member that its settings prefer as the master.
func (s *switchovers) Switchover(ctx context.Context, to string) error {
	target, err := s.find(to)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(s.members(), func(m api.MemberStatus) bool { return m.ID == target && m.Alive && m.Leaving() }) {
		return api.Refused("target_leaving", to+" is stopping or in maintenance", "choose another member, or run 'phxsql maintenance end MEMBER'")
	}
	former := s.peers.Master()
	if err := callSwitchover.CallMaster(ctx, s.peers, target, switchoverRequest{target}, nil); err != nil {
		return err
	}
	s.awaitNewMaster(ctx, former, target)
	if target == 0 {
		return nil
	}
	return s.preference.Pin(ctx, target)
}

// switchOver serves api.Switchover.
func (a *Agent) switchOver(ctx context.Context, r api.SwitchoverRequest) (res api.SwitchoverResult, err error) {
	start := time.Now()
	if err := a.switchovers.Switchover(ctx, r.To); err != nil {
		return res, err
	}
	res.Took = api.Seconds(time.Since(start))
	res.Harmed, res.Incomplete = a.sessions.Harmed(ctx, start)
	return res, nil
}

// awaitNewMaster waits until this node's status shows the new master after a switchover. The wait
// is needed because the former master's response can arrive before the new master's announcement. A
// target of zero means any member other than the former master. The switchover has succeeded even
// if the wait times out.
func (s *switchovers) awaitNewMaster(ctx context.Context, former, target paxos.NodeID) {
	_, _ = retry.Within(ctx, peers.AnnouncedWithin, 10*time.Millisecond, func() (bool, error) {
		st := api.Status{Members: s.members()}
		m, ok := st.CurrentMaster()
		return ok && (m.ID == target || (target == 0 && m.ID != former)), nil
	})
}

// stepDown asks the master to transfer leadership to any other member.
func (s *switchovers) stepDown(ctx context.Context, master paxos.NodeID) error {
	return callSwitchover.Call(ctx, s.peers, master, switchoverRequest{}, nil)
}

// find returns the member that has the given ID, name or host name. For the empty string it returns
// 0, which means any member.
func (s *switchovers) find(who string) (paxos.NodeID, error) {
	if who == "" {
		return 0, nil
	}
	m, err := api.FindMember(s.members(), who)
	return m.ID, err
}
