package agent

import (
	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/clients/readforward"
	"github.com/phxsql/phxsql/paxos"
)

func newReadForwarder(a *Agent) *readforward.Forwarder {
	return readforward.New(readforward.Options{
		Self: a.cfg.Node.ID, Zone: a.cfg.Node.Zone, Witness: a.witness(), Proxy: a.proxy, Peers: a.peers, Logger: a.component("proxy"),
		Release:  a.engineRelease,
		Members:  func() paxos.Members { return a.group.Leader().Members },
		IsMaster: func() bool { return a.loop.Last().Serves() },
		Mode: func() string {
			if a.loop.Last() == nil || a.departure.State() == api.ServiceDrained {
				return config.ForwardNever
			}
			return a.settings.Now().ReadPort.Forward
		},
	})
}
