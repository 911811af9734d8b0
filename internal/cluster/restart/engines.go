package restart

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/paxos"
)

// ownEngine returns the MySQL release that this node runs now, and the release that it would run
// after a restart.
func (r *Restarter) ownEngine(ctx context.Context) api.MemberEngine {
	e := api.MemberEngine{Member: r.o.Self, Running: r.o.Runs}
	if e.Running == "" {
		return e
	}
	var err error
	if e.Next, e.Latest, err = r.installed(ctx); err != nil {
		e.Problem = err.Error()
	}
	return e
}

func (r *Restarter) installed(ctx context.Context) (next, latest string, err error) {
	c, err := r.o.Config()
	if err != nil {
		return "", "", err
	}
	in, err := c.FindEngine(ctx)
	if err != nil {
		return "", "", err
	}
	upgrade, err := c.FindUpgrade(ctx)
	return in.Version.Release(), upgrade.Version.Release(), err
}

// AllowSeries serves api.AllowSeries. It can be called on any member.
func (r *Restarter) AllowSeries(ctx context.Context, req api.SeriesRequest) (api.SeriesRequest, error) {
	return req, r.o.Peers.Call(ctx, req.Member, callAllowSeries, req, nil)
}

func (r *Restarter) onAllowSeries(_ context.Context, _ paxos.NodeID, req api.SeriesRequest) (peers.Nothing, error) {
	c, err := r.o.Config()
	if err == nil {
		err = c.AllowUpgrade(req.Series)
	}
	if err != nil {
		return peers.Nothing{}, api.Refused("unsupported_upgrade", err.Error(), "nothing was changed").Because(err)
	}
	return peers.Nothing{}, nil
}

// Engines returns the current and next MySQL release of every member.
func (r *Restarter) Engines(ctx context.Context) ([]api.MemberEngine, error) {
	ctx, cancel := context.WithTimeout(ctx, peers.AskLimit)
	defer cancel()
	members := r.o.Group.Leader().Members.List
	all := make([]api.MemberEngine, len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		wg.Go(func() {
			if m.ID == r.o.Self {
				all[i] = r.ownEngine(ctx)
				return
			}
			if err := r.o.Peers.Call(ctx, m.ID, callNextEngine, peers.Nothing{}, &all[i]); err != nil {
				all[i] = api.MemberEngine{Problem: err.Error()}
			}
			all[i].Problem = api.OneLine(all[i].Problem)
			all[i].Member = m.ID
		})
	}
	wg.Wait()
	slices.SortFunc(all, func(a, b api.MemberEngine) int { return cmp.Compare(a.Member, b.Member) })
	return all, nil
}
