package agent

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/apiserver"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/membership"
	"github.com/phxsql/phxsql/internal/cluster/settings"
	"github.com/phxsql/phxsql/internal/migration/replicator"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// buildSettings builds the cluster settings, and the registry of the nodes' public keys, which is
// stored in those settings.
func (a *Agent) buildSettings() (err error) {
	a.settings = settings.New(settings.Options{
		Self: a.cfg.Node.ID, File: &a.cfg, Own: a.commonOptions, Journal: a.journal.Journal, Group: a.group, Peers: a.peers, Server: a.db.Server,
		WithoutReaders: a.withoutReaders, Witness: a.witness(),
		Describe: replicator.Descriptions(),
		Check: func(ctx context.Context, set map[string]string) error {
			return errors.Join(a.frontend.checkAccounts(ctx, set), a.backups.checkNewTarget(ctx, set["backup.target"]), a.checkVirtualIP(ctx, set),
				a.encryption.CheckSettings(set))
		},
		Applied:   func(ctx context.Context) bool { return a.serves() && a.inputs.ReadGlobals(ctx, time.Now()) == nil },
		Dependent: a.dependentTable, PinnedChanged: a.distrustSessions,
		Logger: a.log,
	})
	a.pauses = &settings.Pauses{Self: a.cfg.Node.ID, Group: a.group, Peers: a.peers, Journal: a.journal.Journal, Change: a.settings.Change, Logger: a.log}
	a.pauses.Register()
	a.db.configure, a.db.recordOptions = a.configureEngine, a.settings.RecordRunning
	a.db.migrate = a.settings.Migrate
	a.db.events.Journal, a.db.events.Change = a.journal.Journal, a.settings.Change
	a.keys, err = membership.NewKeys(membership.KeysOptions{
		Self: a.cfg.Node.ID, Dir: a.cfg.Node.DataDir, Log: a.wal.Identity(), Key: a.key, Secret: a.secret, SecretFile: a.cfg.Cluster.SecretFile,
		Group: a.group, Peers: a.peers,
		Settings: a.journal.Settings, Change: a.settings.Change, Logger: a.log,
	})
	return err
}

// dependentTable implements settings.Options.Dependent.
func (a *Agent) dependentTable(ctx context.Context, variable string) (string, error) {
	if a.witness() {
		return "", errors.New("the leader is a witness")
	}
	return a.inputs.Dependent(ctx, variable)
}

// distrustSessions is called after a change of a global variable on which the expressions of a
// table can depend, such as div_precision_increment. Existing sessions keep the old value, and must
// not open a table that is created with the new value. The proxy therefore starts to check their
// statements, and the agent replaces its own sessions. The method implements
// settings.Options.PinnedChanged.
func (a *Agent) distrustSessions() {
	a.proxy.WatchSessions()
	a.db.Alters.RenewSessions()
	a.inspector.RenewSessions()
}

// replicaOptions implements source.ServerOptions for the node's server.
type replicaOptions struct {
	*settings.Shared
	agent *Agent
}

func (r replicaOptions) Change(ctx context.Context, executed string, at journal.Point) error {
	pid := r.agent.db.PID()
	if err := r.PrepareRestart(ctx, executed, at); err != nil {
		return err
	}
	// Ask the control loop to restart mysqld, and repeat the request until the process ID changes.
	// A single request is not enough, because the control loop ignores requests until it has
	// noticed that replication is running.
	for range retry.Every(ctx, time.Second) {
		if r.agent.db.PID() != pid {
			break
		}
		r.agent.loop.RestartServer(settings.RestartReason)
	}
	return errors.New("mysqld restarts with different options")
}

// setGlobals makes the change that an administrator has requested with SET GLOBAL, and records it in
// the action log. It implements proxy.SetGlobals.
func (a *Agent) setGlobals(ctx context.Context, c proxy.GlobalChange) *wire.Error {
	action := &apiserver.Action{Time: time.Now().UTC(), Client: c.Client, Certificate: "account " + c.User, Action: api.ChangeSettings.Path,
		Status: http.StatusOK}
	err := a.settings.SetGlobals(ctx, c)
	if err != nil {
		e := api.ToError(err)
		action.Status, action.Problem = e.Status, e.Name
	}
	names := slices.AppendSeq(slices.Collect(maps.Keys(c.Set)), maps.Keys(c.Reset))
	slices.Sort(names)
	action.Detail = map[string]string{"variables": display.Prefix(strings.Join(names, ", "), api.MaxBy)}
	action.Took = api.Seconds(time.Since(action.Time))
	a.admin.Record(action)
	return settings.ClientError(err)
}

// mayUseSpare reports whether a user can log in after the connection limit has been reached. It
// implements proxy.Options.MayUseSpare.
func (a *Agent) mayUseSpare(ctx context.Context, user string) bool {
	is, err := a.dictionary.IsConnectionAdmin(ctx, user)
	if err != nil {
		a.log.Debug("cannot determine whether an account has CONNECTION_ADMIN", telemetry.KeyError, err)
	}
	return is
}

// userSessions implements proxy.Options.UserSessions.
func (a *Agent) userSessions(ctx context.Context, user string) int {
	limit, err := a.db.Accounts.MaxSessions(ctx, user)
	if err != nil {
		a.log.Debug("cannot determine the connection limit of an account", telemetry.KeyError, err)
	}
	return limit
}

// followSettings applies changed settings until ctx is canceled.
func (a *Agent) followSettings(ctx context.Context) {
	loop := a.loop
	if a.witness() {
		loop = nil // a witness has no mysqld, so its control loop need not be told about changed options
	}
	a.settings.Run(ctx, loop, a.applySettings)
}

// applySettings applies changed settings to this node's components.
func (a *Agent) applySettings(c *config.Config) {
	a.proxy.SetLimits(c.Proxy.MaxConnections, c.Proxy.ConnectTimeout.D())
	if r, err := proxy.ParseReads(c.Proxy.Reads); err == nil { // validated when the configuration was loaded
		a.proxy.SetReads(r)
	}
	a.proxy.SetReplay(c.Proxy.ReplayTransactions)
	a.proxy.SetEncrypted(a.encryption.Enabled())
	a.proxy.SetMaxStaleness(c.ReadPort.MaxStaleness.D())
	a.frontend.applySettings(a.proxy, c)
	a.proxy.SetLogging(a.clientLogs.Configure(a.settings.At(), a.settings.Now())) // c can be older than that position
	a.virtualIP.Wake()
	a.rebuild.SetRate(int64(c.Copy.Rate))
	if err := a.group.SetLease(c.Consensus.Lease.D()); err != nil {
		a.log.Warn("lease not changed", telemetry.KeyError, err)
	}
}
