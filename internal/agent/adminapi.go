package agent

import (
	"context"
	"crypto/tls"
	"path/filepath"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/apiserver"
	"github.com/phxsql/phxsql/internal/admin/console"
	"github.com/phxsql/phxsql/internal/cluster/clients/clientlog"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// adminHandlers connects each route of the admin API to the component that implements it.
func (a *Agent) adminHandlers() []apiserver.Handler {
	return []apiserver.Handler{
		apiserver.HandleReadiness(readyProbe{a}.NotReady),

		apiserver.Handle(api.GetDiagnostics, a.diagnostics),
		apiserver.Handle(api.GetTables, a.tables.Report),
		apiserver.HandleWhy(a.events.Newest, a.operations.All),
		apiserver.Handle(api.GetLoadHistory, func(_ context.Context, q api.RangeQuery) (api.History, error) {
			return a.activity.History(q.TimeRange), nil
		}),
		apiserver.Handle(api.GetTopSQL, func(ctx context.Context, q api.RangeQuery) (api.TopSQL, error) {
			return a.activity.TopSQL(ctx, q.TimeRange), nil
		}),
		apiserver.Handle(api.GetStatement, a.activity.Statement),
		apiserver.Handle(api.GetPlan, a.activity.Plan),

		apiserver.HandleStream(api.ReadSlowLog, a.clientLogs.Reader(clientlog.Slow)),
		apiserver.HandleStream(api.ReadAccessLog, a.clientLogs.Reader(clientlog.Access)),

		apiserver.HandleResource(api.ListSessions, a.sessions.Sessions),
		apiserver.Handle(api.ListActiveSessions, func(ctx context.Context, q api.SessionQuery) (api.ActiveSessions, error) {
			return a.activity.ActiveSessions(ctx, q), nil
		}),
		apiserver.HandleEndSession(a.sessions.EndSession),

		apiserver.HandleStream(api.DumpLog, func(ctx context.Context, r api.LogRange, send func(api.LogEntry) error) error {
			return a.LogDump(ctx, r.From, r.To, send)
		}),
		apiserver.HandleStream(api.FindOrphans, a.checker.FindOrphans),
		apiserver.HandleStream(api.FindChanges, a.clientLogs.WithAuthors(a.changes.FindChanges)),
		apiserver.Handle(api.Undo, a.changes.Undo),
		apiserver.HandleResource(api.ListReaders, a.listReaders),
		apiserver.Handle(api.KeepReader, a.readers.KeepReader),
		apiserver.Handle(api.AllowReader, a.readers.kept.Allow),
		apiserver.Handle(api.ForgetReader, a.readers.ForgetReader),

		apiserver.HandleResource(api.ListRules, a.rules.List),
		apiserver.Handle(api.AddRule, a.rules.Add),
		apiserver.Handle(api.SetRuleMode, a.rules.SetMode),
		apiserver.Handle(api.RemoveRule, a.rules.Remove),

		apiserver.HandleResource(api.ListAlerts, a.alerts.List),
		apiserver.Handle(api.SetAlert, a.alerts.Set),
		apiserver.Handle(api.TestAlerts, a.alerts.Test),

		apiserver.Handle(api.StartOperation, a.operations.Start),
		apiserver.HandleResource(api.ListOperations, a.operations.List),
		apiserver.Handle(api.GetOperation, a.operations.Get),
		apiserver.Handle(api.CancelOperation, a.operations.Cancel),

		apiserver.Handle(api.Switchover, a.switchOver),
		apiserver.Handle(api.PreviewSwitchover, a.planned.Preview),
		apiserver.Handle(api.PreviewDrain, a.planned.PreviewDrain),
		apiserver.Handle(api.ListInterruptedSessions, a.interruptedSessions),
		apiserver.Handle(api.Promote, a.promote),
		apiserver.Handle(api.Pause, a.pauses.Pause),
		apiserver.Handle(api.SetReadOnly, a.readOnly.SetReadOnly),
		apiserver.Handle(api.RunAudit, a.checker.Now),

		apiserver.Handle(api.InitCluster, a.members.Init),
		apiserver.Handle(api.AddMember, a.members.AddMember),
		apiserver.Handle(api.RemoveMember, func(ctx context.Context, r api.RemoveRequest) (api.MembersResult, error) {
			return a.members.RemoveMember(ctx, r.Member, r.Force)
		}),
		apiserver.Handle(api.ChangeRole, func(ctx context.Context, r api.RoleRequest) (api.MembersResult, error) {
			return a.members.ChangeRole(ctx, r.Member, r.Role)
		}),
		apiserver.Handle(api.SetHosts, a.bootstrap.SetHosts),
		apiserver.Handle(api.RestartMember, a.restart.RestartMember),
		apiserver.Handle(api.SetMaintenance, a.setMaintenance),
		apiserver.HandleResource(api.ListEngines, a.restart.Engines),
		apiserver.Handle(api.AllowSeries, a.restart.AllowSeries),
		apiserver.Handle(api.CheckEngine, a.restart.CheckEngine),
		apiserver.Handle(api.TryEngine, a.restart.TryEngine),
		apiserver.Handle(api.PutBackEngine, a.restart.PutBack),
		apiserver.HandleDiscovery(func([]string) (api.Discovery, error) { return a.bootstrap.Discovery() }),
		apiserver.HandleClone(a.rebuild.CopyStream),

		apiserver.Handle(api.StartRehearsal, a.rehearsals.Start),
		apiserver.Handle(api.GetRehearsal, a.rehearsals.Get),
		apiserver.Handle(api.StopRehearsal, a.rehearsals.Stop),

		apiserver.HandleResource(api.GetSettings, a.settings.Settings),
		apiserver.HandleResource(api.GetSettingsHistory, a.settings.SettingsHistory),
		apiserver.Handle(api.ChangeSettings, a.settings.ChangeSettings),

		apiserver.HandleResource(api.ListAccounts, a.accounts.Accounts),
		apiserver.Handle(api.ResetAccount, a.accounts.ResetAccount),
		apiserver.Handle(api.RotateAccounts, a.accounts.RotateAccounts),
		apiserver.HandleResource(api.ListTokens, a.tokens.Tokens),
		apiserver.Handle(api.CreateToken, a.tokens.CreateToken),
		apiserver.Handle(api.RevokeToken, a.tokens.RevokeToken),
		apiserver.HandleJoin(a.tokens.Redeem),
		apiserver.HandleResource(api.GetCA, a.frontend.clientCA),

		apiserver.HandleResource(api.GetEncryption, a.encryption.Report),
		apiserver.HandleResource(api.PreviewEncryption, a.encryption.Preview),
		apiserver.Handle(api.EncryptTable, a.encryption.EncryptTable),
		apiserver.Handle(api.RotateKeys, a.encryption.RotateKeys),

		apiserver.HandleResource(api.ListBackups, a.backups.Backups),
		apiserver.Handle(api.StartBackup, a.backups.BackupNow),
		apiserver.Handle(api.VerifyBackup, a.backups.VerifyBackup),

		apiserver.HandleResource(api.GetFollowStatus, a.replicator.FollowStatus),
		apiserver.Handle(api.CheckFollow, a.replicator.CheckFollow),
		apiserver.Handle(api.StartFollow, a.replicator.StartFollow),
		apiserver.Handle(api.FinishFollow, a.replicator.FinishFollow),
		apiserver.Handle(api.ResumeFollow, a.replicator.ResumeFollow),
		apiserver.Handle(api.TrustFollow, a.replicator.TrustFollow),
		apiserver.Handle(api.AbortFollow, a.replicator.AbortFollow),
		apiserver.Handle(api.SetFormerSource, a.failback.SetFormerSource),
	}
}

// newAdminServer returns the server of the admin API.
func (a *Agent) newAdminServer() *apiserver.Server {
	so := apiserver.Options{Status: a.Status, Handlers: a.adminHandlers(), VerifyToken: a.tokens.Bearer,
		Events: a.opt.Events, Logger: a.log, TLS: func() *tls.Config { return adminTLS(a) }}
	so.Console = console.Files()
	if !a.cfg.Cluster.TrustSecret {
		so.VerifyCertificate = a.keys.VerifyClient
	}
	so.OpenMetrics = func() bool { return a.settings.Now().Admin.OpenMetrics }
	if a.opt.Registry != nil {
		own := &nodeMetrics{clients: a.proxy.Stats, split: a.proxy.SplitReads, readers: a.readers.kept.List, rules: a.rules.Counts,
			dropped: a.clientLogs.Dropped,
			source:  a.source.Stats, workload: a.collectWorkload,
			requests:    a.backups.BucketRequests,
			inspections: a.inputs.Inspections, counters: a.db.Sessions.Counters, disks: map[string]string{
				"log": datadir.LogDir(a.cfg.Node.DataDir), "data": filepath.Dir(a.cfg.SocketPath()),
			}}
		so.Metrics = prometheus.Gatherers{a.opt.Registry, own.gatherer()}
	}
	// The action log, which records requests to the admin API, is never closed. Closing a file on a
	// stalled disk could block the shutdown.
	if actions, err := telemetry.OpenFile(filepath.Join(a.cfg.Node.DataDir, "actions.log")); err != nil {
		a.log.Error("actions are not recorded", telemetry.KeyError, err)
	} else {
		so.Actions = a.keyStore.LineWriter(actions)
	}
	return apiserver.New(so)
}

// adminTLS returns the TLS configuration of the admin port.
func adminTLS(a *Agent) *tls.Config {
	return api.ForGenericClients(api.ServerTLS(a.creds), func() *tls.Config { return a.frontend.ports.Config(false) })
}
