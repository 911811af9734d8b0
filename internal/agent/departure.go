package agent

import (
	"context"
	"net/netip"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/departure"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/paxos"
)

// openDeparture builds the component that takes this node out of service. It precedes all other components.
func openDeparture(a *Agent) (*departure.Node, error) {
	return departure.Open(departure.Options{
		Dir: a.cfg.Node.DataDir, Ports: &a.listeners.clients, IsMaster: a.gateOpen, Dismiss: a.dismiss, Logger: a.log,
		Settings: func() *config.Config { return a.settings.Now() },
		HandOver: func(ctx context.Context, stopping bool, i api.Interruption) error {
			return a.planned.HandOver(ctx, stopping, i)
		},
		Foresee: func(ctx context.Context, f proxy.Forecast) ([]api.HarmedSession, error) {
			return a.sessions.ForeseeLocal(ctx, f)
		},
		LongOperations:   func(ctx context.Context) ([]api.LongOperation, error) { return a.sessions.OwnLongOperations(ctx) },
		Postpone:         func(p proxy.Postponement) { a.proxy.Postpone(p) },
		AwaitSwitchover:  func(ctx context.Context) { a.planned.AwaitSwitchover(ctx) },
		VirtualIP:        func() (netip.Addr, bool) { return a.virtualIP.Held() },
		ReleaseVirtualIP: func() { a.virtualIP.Leave() },
		HasClients:       func() bool { return a.proxy.HasClients() },
		OtherBalancers:   a.otherBalancers,
		Changed: func() {
			a.peers.AnnounceNow()
			a.virtualIP.Wake()
		},
	})
}

func (a *Agent) otherBalancers() (list []api.Balancers) {
	for _, an := range a.peers.All(peers.AliveFor) {
		list = append(list, an.Member.Balancers)
	}
	return list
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

func (a *Agent) dismiss(ctx context.Context, d proxy.Dismissal) int {
	began := time.Now()
	interrupted := a.proxy.Dismiss(ctx, d)
	if a.departure.Stopping() {
		if err := a.sessions.PassOnHarm(ctx, began); err != nil {
			a.log.Info("interrupted sessions not reported to the master", telemetry.KeyError, err)
		}
	}
	return interrupted
}

// withdrawn reports whether this node wants no new clients.
func (a *Agent) withdrawn() bool { return a.departure.State().Withdrawn() }

// leaving reports whether a member is stopping, restarting or in maintenance.
func (a *Agent) leaving(id paxos.NodeID) bool {
	if id == a.cfg.Node.ID {
		return a.departure.Leaving()
	}
	an, alive := a.peers.Alive(id)
	return alive && an.Leaving()
}
