package noderestart

import (
	"cmp"
	"context"
	"slices"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/paxos"
)

// ownEngine returns the MySQL release that this node runs now, and the release that it would run
// after a restart.
func (r *Restarter) ownEngine(ctx context.Context) api.MemberEngine {
	e := api.MemberEngine{Member: r.o.Self, Running: r.o.Runs()}
	if e.Running == "" {
		return e
	}
	if err := r.addInstalled(ctx, &e); err != nil {
		e.Problem = err.Error()
	}
	return e
}

func (r *Restarter) addInstalled(ctx context.Context, e *api.MemberEngine) error {
	c, err := r.o.Config()
	if err != nil {
		return err
	}
	in, err := c.FindEngine(ctx)
	if err != nil {
		return err
	}
	upgrade, err := c.FindUpgrade(ctx)
	e.Next, e.Latest = in.Version.Release(), upgrade.Version.Release()
	e.NewBuild = e.Next == e.Running && !in.SameProgram(*r.install.Load())
	return err
}

// AllowSeries permits a member to upgrade to a later MySQL series at its next restart. It can be
// called on any member.
func (r *Restarter) AllowSeries(ctx context.Context, req api.SeriesRequest) (api.SeriesRequest, error) {
	return req, callAllowSeries.Call(ctx, r.o.Peers, req.Member, req, nil)
}

func (r *Restarter) onAllowSeries(_ context.Context, _ paxos.NodeID, req api.SeriesRequest) (peers.Nothing, error) {
	c, err := r.o.Config()
	if err == nil {
		err = c.AllowUpgrade(req.Series)
	}
	if err != nil {
		return peers.Nothing{}, api.Refused("unsupported_upgrade", err.Error(), "nothing was changed").Because(err)
	}
	return peers.Nothing{}, c.RememberEngine(*r.install.Load())
}

// PutBack makes a member return to its earlier MySQL series at its next restart. It can be called
// on any member.
func (r *Restarter) PutBack(ctx context.Context, req api.SeriesRequest) (api.SeriesRequest, error) {
	return req, callPutBack.Call(ctx, r.o.Peers, req.Member, req, nil)
}

func (r *Restarter) onPutBack(ctx context.Context, _ paxos.NodeID, req api.SeriesRequest) (peers.Nothing, error) {
	if r.o.Runs() != "" && install.NewerSeries(r.o.Runs(), req.Series) && !r.masterRuns(req.Series) {
		return peers.Nothing{}, api.Refused("cannot_put_back", "the master does not run MySQL "+req.Series+", so the member could not rebuild its data", "")
	}
	c, err := r.o.Config()
	if err == nil {
		err = c.PutBack(ctx, req.Series)
	}
	if err != nil {
		return peers.Nothing{}, api.Refused("cannot_put_back", err.Error(), "reinstall that series on its machine, and restart its service").Because(err)
	}
	return peers.Nothing{}, nil
}

// masterRuns reports whether another member is the master, and runs the given series.
func (r *Restarter) masterRuns(series string) bool {
	master, alive := r.o.Peers.Alive(r.o.Peers.Master())
	return alive && install.Series(master.Member.Engine.Version) == series
}

// Engines returns the current and next MySQL release of every member.
func (r *Restarter) Engines(ctx context.Context) ([]api.MemberEngine, error) {
	ctx, cancel := context.WithTimeout(ctx, peers.AskLimit)
	defer cancel()
	all := []api.MemberEngine{}
	for _, reply := range callNextEngine.CallEach(ctx, r.o.Peers, peers.IDs(r.o.Group.Leader().Members.List), peers.Nothing{}) {
		e := reply.Value
		if reply.Err != nil {
			e = api.MemberEngine{Problem: reply.Err.Error()}
		}
		e.Member, e.Problem = reply.Node, api.OneLine(e.Problem)
		all = append(all, e)
	}
	slices.SortFunc(all, func(a, b api.MemberEngine) int { return cmp.Compare(a.Member, b.Member) })
	return all, nil
}
