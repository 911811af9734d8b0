package membership

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/platform/ticks"
	"github.com/phxsql/phxsql/paxos"
)

// joinEvery is how often a node on its way looks what comes next.
const joinEvery = 500 * time.Millisecond

// askAgain is how long a node that was invited waits to be a member.
const askAgain = 10 * time.Second

// Pursue brings this node into its cluster, and into its role there, until that is
// done or ctx ends. Each step may be repeated.
func (s *Service) Pursue(ctx context.Context) {
	settled := false
	for range ticks.Every(ctx, joinEvery) {
		settled = settled || s.retireLost(ctx)
		s.commitMove(ctx)
		w, ok := s.o.Wish.Get()
		if !ok {
			continue
		}
		done, err := s.joinStep(ctx, w)
		switch {
		case err != nil && ctx.Err() == nil:
			p := api.Problem{Name: "join_waits", Reason: err.Error(), Hint: "retried automatically"}
			var named *api.Error
			if errors.As(err, &named) {
				p = named.Problem
			}
			s.o.Wish.blame(p)
		case done:
			s.o.Logger.Info("node has joined", telemetry.KeyState, w.Role)
			s.o.Wish.fulfilled()
			s.o.Roster.Connect() // the invitation may name members that have left since
		default:
			s.o.Wish.blame(api.Problem{})
		}
	}
}

// joinStep takes the next step.
func (s *Service) joinStep(ctx context.Context, w Join) (done bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, changeLimit)
	defer cancel()
	m, member := s.o.Group.Leader().Members.Find(s.o.Self)
	want := api.RoleOf(w.Role)
	switch {
	case member && m.Role == want:
		return want == paxos.Witness || s.o.Node.State().Proved, nil
	case member:
		if !s.caughtUpToJoin() {
			return false, nil
		}
		return false, s.o.Peers.CallLeader(ctx, callPromote, promoteRequest{ID: s.o.Self, Role: w.Role, Replace: w.Replace}, nil)
	case len(w.Seeds) > 0 && (w.Cluster == "" || time.Since(s.asked) > askAgain): // who has invited it may have failed then
		s.asked = time.Now()
		c := api.NewClient(w.Seeds, api.ClientTLS(s.o.Credentials))
		defer c.Close()
		_, err := c.AddMember(ctx, api.AddRequest{
			ID: s.o.Self, Peer: s.o.Peer, Name: s.o.Name, Role: w.Role, Replace: replaceText(w.Replace),
		})
		return false, err
	}
	return false, nil
}

func replaceText(id paxos.NodeID) string {
	if id == 0 {
		return ""
	}
	return fmt.Sprint(id)
}

// caughtUpToJoin reports that this node is as far as the others, as far as it can tell
// itself. The leader makes sure before it counts on it.
func (s *Service) caughtUpToJoin() bool {
	n := s.o.Node.State()
	if !n.Whole {
		return false
	}
	leader, ok := s.o.Peers.Alive(s.o.Group.Leader().Leader)
	if !ok {
		return false
	}
	if s.o.Wish.Role() == paxos.Witness {
		return s.o.Group.Chosen() >= leader.Member.Log.Chosen // what was chosen a moment ago
	}
	return n.State == api.StateFollower && n.Near && n.Proved
}
