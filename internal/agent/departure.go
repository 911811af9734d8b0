package agent

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/cluster/members/departure"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/paxos"
)

// openDeparture builds the component that takes this node out of service. It precedes all other components.
func openDeparture(a *Agent) (*departure.Node, error) {
	return departure.Open(departure.Options{
		Dir: a.cfg.Node.DataDir, Ports: &a.listeners.clients, HandOver: a.handOver, Dismiss: a.dismiss, Logger: a.log,
		Settings: func() *config.Config { return a.settings.Now() },
		IsMaster: func() bool {
			s := a.loop.Last()
			return s != nil && s.View.Gate == decide.GateOpen
		},
		VirtualIP:        func() (netip.Addr, bool) { return a.virtualIP.Held() },
		ReleaseVirtualIP: func() { a.virtualIP.Leave() },
		HasClients:       func() bool { return a.proxy.HasClients() },
		Changed: func() {
			a.peers.AnnounceNow()
			a.virtualIP.Wake()
		},
	})
}

// setMaintenance serves api.SetMaintenance.
func (a *Agent) setMaintenance(ctx context.Context, req api.MaintenanceRequest) (api.MaintenanceResult, error) {
	since := time.Now().Add(-time.Duration(req.HarmedWithin))
	res, err := a.restart.SetMaintenance(ctx, req)
	if err == nil && req.HarmedWithin > 0 {
		res.Harmed, res.Incomplete = a.sessions.Harmed(ctx, since)
	}
	return res, err
}

// handOver makes another member the master, and waits until this node routes its clients there.
func (a *Agent) handOver(ctx context.Context, stopping bool) (err error) {
	limits := a.settings.Now().Switchover
	switch {
	case stopping:
		err = a.loop.HandOver(ctx, limits.Limit.D(), limits.Drain.D())
	case a.settings.Paused():
		err = errors.New("failover is paused")
	case !slices.ContainsFunc(a.group.Leader().Members.List, a.canRemainMaster):
		err = errors.New("no member in service is able to lead")
	default:
		_, err = a.switchovers.onSwitchover(ctx, a.cfg.Node.ID, switchoverRequest{})
	}
	if err != nil {
		return err
	}
	_, err = retry.Within(ctx, time.Second, 5*time.Millisecond, func() (bool, error) {
		return a.loop.Last().View.Route.Kind == decide.RouteRemote, nil
	})
	return err
}

// canRemainMaster reports whether another member can lead and is not leaving. Two members in maintenance would
// pass the role back and forth.
func (a *Agent) canRemainMaster(m paxos.Member) bool {
	an, alive := a.peers.Alive(m.ID)
	return alive && m.ID != a.cfg.Node.ID && m.Role == paxos.Voter && an.Electable && !an.Member.Leaving()
}

// awaitSwitchover waits for the end of a switchover that this node has begun. A shutdown could not begin its own,
// and would stop the server in the middle of that one.
func (a *Agent) awaitSwitchover(ctx context.Context) {
	_, _ = retry.Within(ctx, a.settings.Now().Switchover.Limit.D(), 10*time.Millisecond, func() (bool, error) {
		s := a.loop.Last()
		return s == nil || s.View.Switch == nil, nil
	})
}

func (a *Agent) dismiss(ctx context.Context, d proxy.Dismissal) int {
	d.Busy = busySessions(a.db.Server)
	return a.proxy.Dismiss(ctx, d)
}

// withdrawn reports whether this node wants no new clients.
func (a *Agent) withdrawn() bool { return a.departure.State().Withdrawn() }

// leaving reports whether a member is stopping, restarting or in maintenance.
func (a *Agent) leaving(id paxos.NodeID) bool {
	if id == a.cfg.Node.ID {
		var own api.MemberStatus
		a.departure.Describe(&own)
		return own.Leaving()
	}
	an, alive := a.peers.Alive(id)
	return alive && an.Member.Leaving()
}
