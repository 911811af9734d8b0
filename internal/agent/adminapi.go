package agent

import (
	"crypto/tls"
	"path/filepath"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/console"
	"github.com/phxsql/phxsql/internal/cluster/accounts"
	"github.com/phxsql/phxsql/internal/cluster/eventlog"
	"github.com/phxsql/phxsql/internal/cluster/membership"
	"github.com/phxsql/phxsql/internal/cluster/rebuild"
	"github.com/phxsql/phxsql/internal/cluster/restart"
	"github.com/phxsql/phxsql/internal/cluster/sessions"
	"github.com/phxsql/phxsql/internal/cluster/settings"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/recovery/undo"
)

// adminNode implements the admin API by embedding the component that serves each group of calls.
type adminNode struct {
	*Agent
	*rebuild.Rebuilder
	*membership.Service
	*membership.TokenService
	*accounts.Keeper
	*restart.Restarter
	*eventlog.Log
	*sessions.Clients
	api.ReaderKeeper
	*settings.Shared
	*switchovers
	*backups
	*undo.Changes
	api.Follower
	api.ReadOnlySetter
	api.FailbackKeeper
	api.ActivityKeeper
	api.Discoverer
	api.ReadinessReporter
}

var _ interface {
	api.Node
	api.Auditor
	api.Historian
	api.SessionKeeper
	api.Guard
	api.BackupKeeper
	api.LogFinder
	api.Undoer
	api.Promoter
} = adminNode{}

// newAdminServer returns the server of the admin API.
func (a *Agent) newAdminServer() *api.Server {
	so := api.ServerOptions{Node: adminNode{a, a.rebuild, a.members, a.tokens, a.accounts, a.restart, a.events, a.sessions, a.readers,
		a.settings, a.switchovers, a.backups, a.changes, a.replicator, a.readOnly, a.failback, a.activity, a.bootstrap, readyProbe{a}},
		Events: a.opt.Events, Logger: a.log, TLS: func() tlsConfig { return adminTLS(a) }}
	so.Console = console.Files()
	if !a.cfg.Cluster.TrustSecret {
		so.Vouch = a.keys.VerifyClient
	}
	so.OpenMetrics = func() bool { return a.settings.Now().Admin.OpenMetrics }
	if a.opt.Registry != nil {
		own := &nodeMetrics{clients: a.proxy.Stats, readers: a.readers.kept.List,
			source: a.source.Stats, counters: a.db.Sessions.Counters, disks: map[string]string{
				"log": datadir.LogDir(a.cfg.Node.DataDir), "data": filepath.Dir(a.cfg.SocketPath()),
			}}
		so.Metrics = prometheus.Gatherers{a.opt.Registry, own.gatherer()}
	}
	// The file stays open until the process exits, so that a stalled disk cannot block the
	// shutdown.
	if actions, err := telemetry.OpenFile(filepath.Join(a.cfg.Node.DataDir, "actions.log")); err != nil {
		a.log.Error("actions are not recorded", telemetry.KeyError, err)
	} else {
		so.Actions = actions
	}
	return api.NewServer(so)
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
