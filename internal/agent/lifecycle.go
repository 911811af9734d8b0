package agent

import (
	"context"
	"crypto/rand"
	"errors"
	"path/filepath"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/failover/control"
	"github.com/phxsql/phxsql/internal/cluster/failover/health"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/consensus/host"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// stopTimeout is how long a node that has left may take to begin the shutdown of mysqld.
const stopTimeout = 20 * time.Second

// Run runs a node until ctx is canceled. It then transfers leadership if the node is the leader,
// stops mysqld, and returns nil. If the node stops for any other reason, Run returns an error; see
// ErrRestart.
func Run(ctx context.Context, cfg config.Config, opt Options) error {
	a := newAgent(ctx, cfg, opt)
	defer a.close()
	if err := a.check(ctx); err != nil {
		return err
	}
	if err := a.build(a.tasks.ctx); err != nil {
		a.tasks.cancel(err)
		return err
	}
	a.start()
	if opt.started != nil {
		opt.started <- a
	}
	if opt.Ready != nil {
		opt.Ready()
	}
	select {
	case <-ctx.Done():
		a.log.Info("node stopping")
		a.shutdown(nil, nil)
	case <-a.restart.Asked():
		a.log.Info("node restarting")
		a.shutdown(a.restart.DrainWait(), ctx.Done())
		if ctx.Err() == nil {
			return ErrRestart
		}
	case <-a.tasks.ctx.Done():
	case <-a.loop.Done():
	}
	if err := context.Cause(a.tasks.ctx); !errors.Is(err, control.ErrStopped) {
		return err
	}
	return nil
}

// newAgent returns a node whose components are not built yet. The caller must call Agent.close.
func newAgent(ctx context.Context, cfg config.Config, opt Options) *Agent {
	a := &Agent{
		cfg: cfg, opt: opt, log: opt.Logger.With(telemetry.KeyNode, uint64(cfg.Node.ID)), boot: rand.Text(),
		tasks:    newTasks(ctx),
		canaries: health.New(time.Duration(cfg.Health.StallLimit), int64(cfg.Health.MinFree)),
	}
	a.searches = &searchGuard{Agent: a}
	return a
}

// inbound dispatches messages from other nodes to the components that handle them.
type inbound struct {
	*host.Host
	*peers.Peers
}

// start starts all components. Their goroutines run concurrently, so a component cannot assume that
// an earlier component has made any progress. Only the synchronous calls in this function are
// ordered.
func (a *Agent) start() {
	t := a.tasks

	// Connect to the other nodes. This is safe because build has already registered the handlers of
	// all peer calls.
	t.startDetached(a.resolver.Run)
	a.roster.Connect()
	if err := a.transport.Start(inbound{a.host, a.peers}); err != nil {
		t.cancel(err)
	}

	// Read the log, and serve it to the local server.
	t.startCritical(a.journal.Run)
	t.start(a.followSettings, newOrderWatcher(a).Run, newScanExpediter(a).Run)
	t.startCritical(func(ctx context.Context) error { return a.source.Serve(ctx, a.sourceLn) })

	// The event log may show that the local data differed from the cluster's data before this node
	// restarted. The control loop must learn that before its first decision, or the node could
	// serve the wrong data.
	t.start(a.events.Run, a.backlog.Run, func(ctx context.Context) { a.keyless.Run(ctx, a.db.Tables, a.log) })
	if e, open := a.events.Divergence(); open {
		a.loop.RowsDiffer(e.Reason)
	}
	a.events.Begin(a.departure.Leaving())

	// The control loop starts mysqld, and gives it a role.
	t.start(a.loop.Run, a.incidents.Run, a.incidents.SendWarnings)

	// Track the members, their keys and their states.
	t.start(a.roster.Follow)
	t.startCritical(a.roster.WatchIntegrity)
	t.start(
		func(ctx context.Context) { a.keys.Follow(ctx, a.transport.Recheck) },
		a.keys.RunRegistration,
		a.version.Run,
		func(ctx context.Context) { a.keys.FollowSecret(ctx, a.frontend.renew) },
		func(ctx context.Context) { a.peers.Announce(ctx, a.loop.Moved()) },
	)

	// Maintain the log and the data.
	t.start(a.retention.Run, a.backups.recordKey, func(ctx context.Context) { a.host.Scrub(ctx, a.group) })
	t.startDetached(func(ctx context.Context) {
		if err := datadir.WatchLog(ctx, a.cfg.Node.DataDir); err != nil {
			t.cancel(err)
		}
	})
	t.start(a.backups.Run, a.backups.checkAccess, a.fork.Run, a.replicator.Run, a.readOnly.standbys.Run, a.accounts.Run, a.db.errant.Run, a.checker.Serve)

	// Monitor and assist mysqld. A witness has no mysqld.
	if !a.witness() {
		t.startDetached(
			func(ctx context.Context) {
				a.canaries.Probe(ctx, filepath.Dir(a.db.Socket()), datadir.LogDir(a.cfg.Node.DataDir))
			},
			a.diskGuard.Run,
			a.memoryGuard.Run,
			a.warmer.Run,
			a.endBlockingReaders,
			a.protectWriters,
			a.db.runRemedies,
			a.searches.Run,
			a.resources.Run,
			func(ctx context.Context) { a.counters.Run(ctx, a.db.Client, a.gateOpen, a.log) },
			logRotator{a.db, int64(a.cfg.Engine.MaxLogSize)}.Run,
		)
		t.start(
			a.staleness.Run,
			a.histograms.Run,
			func(ctx context.Context) { a.sessions.SkipHeldIDs(ctx, a.hasTimeToSkipIDs) },
			a.refuseOversizedTransactions,
			a.leaveLowDisk,
			a.watchCrowd,
			a.db.protectGTIDs,
			newAlterAnnouncer(a).Run,
			func(ctx context.Context) { a.canaries.WatchCommits(ctx, localCommits{a.db, a.tail, a.gateOpen}, a.log) },
		)
	}
	t.start(a.intake.Run, a.activity.Run, a.rehearsals.Run, a.encryption.Run)
	t.startDetached(a.activity.Save)

	// Join or form the cluster, and clone its data if necessary.
	t.start(a.members.RunJoin)
	t.startCritical(a.bootstrap.Run)
	t.start(a.bootstrap.RunSQLFile, a.addresses.Run, a.rebuild.Run)

	// Start serving clients, and then the admin API. The client ports stay open until Agent.close
	// stops the proxy.
	a.admin = a.newAdminServer()
	t.start(a.programs.Run, a.claims.Run)
	t.start(a.frontend.passwords.Run, a.lockouts.Run, a.clientLogs.Run, a.readers.ensureFilesKnown, a.readers.kept.Run, a.readers.cascades.keepRecord)
	for _, port := range a.clientPorts() {
		t.startCritical(func(context.Context) error { return port.serve(port.listener) })
	}
	t.start(a.clientPath.Run)
	t.startDetached(a.clientPath.WatchCertificates)
	t.startDetached(a.departure.Run, a.alerts.Run)
	t.startDetached(a.operations.Run)
	t.start(a.virtualIP.Run, a.preference.Run, a.endAbandonedTransactions, a.forwarder.Run, a.rules.Run)
	t.startCritical(func(ctx context.Context) error { return a.admin.Serve(ctx, a.listeners.admin) })
}

// shutdown is the graceful part of stopping a node, and runs while all components are still
// running. For the arguments, see departure.Node.Stop.
func (a *Agent) shutdown(wait *api.Seconds, hurry <-chan struct{}) {
	if a.opt.Stopping != nil {
		a.tasks.startDetached(a.opt.Stopping)
	}
	a.departure.Stop(a.tasks.ctx, wait, hurry)
	a.backups.Flush(a.tasks.ctx)
	a.loop.Stop(stopTimeout)
	a.tasks.cancel(control.ErrStopped)
}

// close stops all components, in reverse order of their dependencies. It is always called: after a
// graceful shutdown, after a failure, and even if only some of the components have been built.
func (a *Agent) close() {
	a.tasks.cancel(control.ErrStopped)

	// Disconnect the clients first, so that no response of the server reaches them any more.
	if a.proxy != nil {
		_ = a.proxy.Close()
		a.clientLogs.Close()
	}

	// Kill mysqld if it still runs. It must have exited before the log is closed.
	if a.db != nil {
		if err := a.db.Close(); err != nil {
			a.log.Error("server not stopped", telemetry.KeyError, err)
		} else if a.db.alters != nil {
			<-a.db.alters.Cancel()
		}
	}

	// Close the components that carry transactions between mysqld and the log.
	if a.sourceLn != nil {
		_ = a.sourceLn.Close()
	}
	if a.tail != nil {
		a.tail.Close()
	}
	if a.inspector != nil {
		_ = a.inspector.Close()
	}

	// Leave the network, and stop consensus.
	if a.transport != nil {
		_ = a.transport.Close()
	}
	a.listeners.close() // closes any listeners that no component has taken over yet
	if a.host != nil {
		a.host.Close()
	}

	// Close the log last, when no component can read it any more.
	a.tasks.wait()
	if a.wal != nil {
		if err := a.wal.Close(); err != nil {
			a.log.Error("log not closed", telemetry.KeyError, err)
		}
	}
}
