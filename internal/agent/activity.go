package agent

import (
	"crypto/tls"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/activity"
)

func newActivity(a *Agent) *activity.Recorder {
	o := activity.Options{Self: a.cfg.Node.ID, Peers: a.peers, Proxy: a.proxy, Status: a.Status, CommitTime: a.intake.CommitTime, Record: a.events.Record}
	if !a.witness() {
		o.Server = a.db.Sessions
	}
	return activity.New(o)
}

// adminTLS returns the TLS configuration of the admin port. It also serves browsers, unless client
// TLS is terminated by mysqld.
func adminTLS(a *Agent) *tls.Config {
	cfg := api.ServerTLS(a.creds)
	if a.frontend.ports == nil {
		return cfg
	}
	return api.ForBrowsers(cfg, a.frontend.ports.Config(false))
}
