package planned

import (
	"context"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/failover/control"
	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/paxos"
)

// callPreview asks the master what a switchover to a member, or to any if that is 0, would do.
var callPreview = peers.Declare[paxos.NodeID, api.SwitchoverPreview]("switchover_preview")

// Preview returns what a switchover would do, and changes nothing. It can be called on any member.
func (c *Coordinator) Preview(ctx context.Context, q api.SwitchoverQuery) (res api.SwitchoverPreview, err error) {
	target, err := c.Find(q.To)
	if err != nil {
		return res, err
	}
	err = callPreview.AskMaster(ctx, c.o.Peers, target, &res)
	return res, err
}

func (c *Coordinator) onPreview(ctx context.Context, _ paxos.NodeID, to paxos.NodeID) (res api.SwitchoverPreview, err error) {
	res.Master, res.Target = c.o.Self, to
	if to == c.o.Self {
		return res, nil
	}
	if c.o.Loop.Last().View.Switch != nil { // one that only waits can be overtaken
		return res, control.SwitchoverInProgress()
	}
	if res.Target, err = c.target(to, c.unreachable(ctx)); err != nil {
		return res, err
	}
	f := proxy.Forecast{Target: uint64(res.Target)}
	for _, id := range c.candidates(to) { // the best one can change at any time
		if id != c.o.Self {
			f.Alternatives = append(f.Alternatives, uint64(id))
		}
	}
	res.Harm = c.foresee(ctx, f)
	if refusal := c.checkRows(res.Target); refusal != nil {
		res.Unverified = refusal.Error()
	}
	res.LongOperations, err = c.o.Clients.LongOperations(ctx)
	for _, o := range res.LongOperations {
		res.Harmed = slices.DeleteFunc(res.Harmed, func(s api.HarmedSession) bool { return o.IsOf(s) && endsWithOperation(s) })
	}
	return res, err
}

// endsWithOperation reports whether a session is safe once its long operation has ended. An idle session keeps its named locks.
func endsWithOperation(s api.HarmedSession) bool {
	return !s.Closed || (s.Uncertain && strings.HasPrefix(s.Reason, "["+string(state.Lock)+"]"))
}

// target returns the member that the control loop would make the master now.
func (c *Coordinator) target(to paxos.NodeID, excluded []paxos.NodeID) (paxos.NodeID, error) {
	view := c.o.Loop.Last().View
	view.Switch = &decide.Switchover{Target: to, Excluded: excluded, Left: c.o.Settings().Switchover.Limit.D()}
	target, p := view.ValidateSwitchover()
	if p.Name != "" {
		return 0, api.Refused(p.Name, p.Reason, p.Hint)
	}
	return target, nil
}

// foresee gives the sessions as much time as a switchover would, and returns those that it would then harm.
func (c *Coordinator) foresee(ctx context.Context, f proxy.Forecast) api.Harm {
	f.Wait = min(c.o.Settings().Switchover.Drain.D(), maxPreparation/2)
	return c.o.Clients.Foresee(ctx, f)
}
