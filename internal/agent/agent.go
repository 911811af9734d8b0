package agent

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"net"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/accounts"
	"github.com/phxsql/phxsql/internal/cluster/activity"
	"github.com/phxsql/phxsql/internal/cluster/bootstrap"
	"github.com/phxsql/phxsql/internal/cluster/consistency"
	"github.com/phxsql/phxsql/internal/cluster/control"
	"github.com/phxsql/phxsql/internal/cluster/decide"
	"github.com/phxsql/phxsql/internal/cluster/eventlog"
	"github.com/phxsql/phxsql/internal/cluster/flowcontrol"
	"github.com/phxsql/phxsql/internal/cluster/health"
	"github.com/phxsql/phxsql/internal/cluster/membership"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/cluster/rebuild"
	"github.com/phxsql/phxsql/internal/cluster/restart"
	"github.com/phxsql/phxsql/internal/cluster/retention"
	"github.com/phxsql/phxsql/internal/cluster/sessions"
	"github.com/phxsql/phxsql/internal/cluster/warmup"
	"github.com/phxsql/phxsql/internal/consensus/host"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/internal/migration/upstream"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/proxy/programs"
	"github.com/phxsql/phxsql/internal/recovery/diskcopy"
	"github.com/phxsql/phxsql/internal/recovery/undo"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/wal"
)

// dataGroup is the Paxos group of the only log that a node replicates.
const dataGroup paxos.Group = 1

// stopTimeout is how long a stopping node may take to transfer leadership and shut down.
const stopTimeout = 20 * time.Second

// ErrRestart is returned by Run when the node has shut down cleanly because a restart was
// requested. The caller starts it again.
var ErrRestart = errors.New("the node must be restarted")

// Options holds what a node needs in addition to its configuration.
type Options struct {
	Logger   *slog.Logger
	Events   *telemetry.Events    // may be nil
	Registry *prometheus.Registry // may be nil
	// Ready, if not nil, is called once, when the admin API is available.
	Ready func()
	// Restart, if not nil, checks that the node could restart with the executable and the
	// configuration that are now on disk. Run returns ErrRestart to request that restart. If
	// Restart is nil, the node refuses to restart.
	Restart func(ctx context.Context) error
	// Reload, if not nil, reads the configuration that the node would have after a restart.
	Reload func() (config.Config, error)
	// Version is the release of this program.
	Version string
	// Password reads bootstrap.password_file. It is required with bootstrap.members.
	Password func() (string, error)

	// started, if set, receives the running node. Trial restores use it.
	started chan<- *Agent
}

// Agent is one running node.
type Agent struct {
	cfg        config.Config
	opt        Options
	log        *slog.Logger
	install    install.Install
	noEngine   error // why no MySQL installation was found; a witness runs without one
	advertised config.Addresses
	creds      *identity.Credentials
	secret     *identity.Secret
	key        *identity.Key // nil until this node has claimed the data directory
	boot       string

	listeners [4]net.Listener // rw, ro, peer, admin
	wal       *wal.Log
	host      *host.Host
	group     *host.Group
	transport *transport.Transport
	db        *localServer
	proxy     *proxy.Proxy
	programs  *programs.Catalog
	relays
	bases       rebuild.BaseStore
	base        journal.Base // the journal's starting state
	retention   *retention.Retention
	canaries    *health.Canaries
	events      *eventlog.Log
	auditor     *consistency.Auditor
	intake      *flowcontrol.Intake
	running     context.Context // canceled when the node stops
	salvage     *eventlog.Salvage
	rebuild     *rebuild.Rebuilder
	pendingJoin *membership.PendingJoin
	roster      *membership.Roster
	members     *membership.Service
	bootstrap   *bootstrap.Manager
	addresses   *peers.AddressCheck
	keys        *membership.Keys
	tokens      *membership.TokenService
	accounts    *accounts.Keeper
	loop        *control.Control
	peers       *peers.Peers

	restart *restart.Restarter
	backups *backups
	fork    *diskcopy.ForkGuard

	switchovers *switchovers
	warmer      *warmup.Warmer
	progress    *progress

	frontend      frontend
	commonOptions func() config.Common // this node's values of the options that affect query results

	replicator *upstream.Replicator
	readOnly   *readOnlyMode
	failback   *upstream.Failback
	changes    *undo.Changes
	sessions   *sessions.Clients
	readers    *binlogReaders
	activity   *activity.Recorder

	stopping atomic.Bool
	fatal    context.CancelCauseFunc
	wg       sync.WaitGroup
}

// Run runs a node until ctx is canceled. It then transfers leadership if the node is the leader,
// stops mysqld, and returns nil. If the node stops for any other reason, Run returns an error; see
// ErrRestart.
func Run(ctx context.Context, cfg config.Config, opt Options) error {
	a := &Agent{cfg: cfg, commonOptions: sync.OnceValue(cfg.Common), opt: opt, log: opt.Logger.With(telemetry.KeyNode, uint64(cfg.Node.ID)), boot: rand.Text()}
	a.canaries = health.New(time.Duration(cfg.Health.StallLimit), int64(cfg.Health.MinFree))
	var err error
	if a.pendingJoin, err = membership.ReadPendingJoin(cfg.Node.DataDir); err != nil {
		return err
	}
	if err := a.check(ctx); err != nil {
		return err
	}
	// Background work outlives ctx, whose cancellation only requests a shutdown.
	run, fatal := context.WithCancelCause(context.WithoutCancel(ctx))
	a.fatal, a.running = fatal, run
	defer a.close()
	if err := a.build(run); err != nil {
		fatal(err)
		return err
	}
	a.start(run)
	if opt.started != nil {
		opt.started <- a
	}
	if opt.Ready != nil {
		opt.Ready()
	}
	select {
	case <-ctx.Done():
		a.log.Info("node stopping")
		a.shutdown()
		fatal(control.ErrStopped)
	case <-a.restart.Asked():
		a.log.Info("node restarting")
		a.shutdown()
		fatal(control.ErrStopped)
		return ErrRestart
	case <-run.Done():
	case <-a.loop.Done():
	}
	if err := context.Cause(run); err != nil && !errors.Is(err, control.ErrStopped) {
		return err
	}
	return nil
}

// check validates the machine, the secret and the MySQL installation before anything is modified.
func (a *Agent) check(ctx context.Context) error {
	if err := a.cfg.CheckMachine(); err != nil {
		return err
	}
	if err := checkClock(); err != nil {
		return err
	}
	var err error
	if a.advertised, err = a.cfg.Advertised(); err != nil {
		return err
	}
	if a.secret, err = identity.LoadSecret(a.cfg.Cluster.SecretFile); err != nil {
		return err
	}
	if err := membership.RestoreActiveSecret(a.cfg.Node.DataDir, a.secret); err != nil {
		return err
	}
	if a.secret.Second() != nil {
		a.log.Warn("a second secret is also accepted", telemetry.KeyFile, a.cfg.Cluster.SecretFile+identity.SecondSuffix,
			telemetry.KeyHint, "remove the file when all nodes have the new secret: see 'phxsql secret status'")
	}
	if a.creds, err = a.secret.CredentialsWith(a.cfg.Node.ID,
		identity.CertOptions{Lifetime: a.cfg.Cluster.CertificateLifetime.D(), Key: func() *identity.Key { return a.key }}); err != nil {
		return err
	}
	a.install, err = a.cfg.FindEngine(ctx)
	if errors.Is(err, install.ErrNotFound) {
		a.install, a.noEngine = install.Install{Server: "none"}, hint.Add(err, "install MySQL, or run 'phxsql engine fetch'")
		if a.witness() || datadir.HasLog(a.cfg.Node.DataDir) {
			return nil // a witness needs no MySQL, and the log may say that this node is a witness
		}
		return a.noEngine
	}
	return err
}

// inbound dispatches messages from other nodes to the components that handle them.
type inbound struct {
	*host.Host
	*peers.Peers
}

// start starts all components. They stop when ctx is canceled.
func (a *Agent) start(ctx context.Context) {
	a.roster.Connect()
	if err := a.transport.Start(inbound{a.host, a.peers}); err != nil {
		a.fatal(err)
	}
	a.startRelays(ctx)
	a.startEvents(ctx)
	a.wg.Go(func() { a.loop.Run(ctx) })
	a.wg.Go(func() { a.roster.Follow(ctx) })
	a.wg.Go(func() { a.must(a.roster.WatchIntegrity(ctx)) })
	a.wg.Go(func() { a.keys.Follow(ctx, a.transport.Recheck) })
	a.wg.Go(func() { a.keys.RunRegistration(ctx) })
	a.wg.Go(func() { a.keys.FollowSecret(ctx, a.frontend.renew) })
	a.wg.Go(func() { a.peers.Announce(ctx, a.loop.Moved()) })
	a.wg.Go(func() { a.retention.Run(ctx) })
	a.wg.Go(func() { a.host.Scrub(ctx, a.group) })
	a.wg.Go(func() { a.backups.Run(ctx) })
	a.wg.Go(func() { a.fork.Run(ctx) })
	a.wg.Go(func() { a.replicator.Run(ctx) })
	a.wg.Go(func() { a.accounts.Run(ctx) })
	a.wg.Go(func() { a.db.errant.Run(ctx) })
	a.wg.Go(func() { a.auditor.Serve(ctx) })
	if !a.witness() {
		go a.canaries.Probe(ctx, filepath.Dir(a.db.Socket()), filepath.Join(a.cfg.Node.DataDir, "log")) // not waited for: it blocks if the disk stalls
		go a.warmer.Run(ctx)                                                                            // likewise
		a.wg.Go(func() { a.programs.Run(ctx) })
		a.wg.Go(func() { announceAlters(ctx, a) })
		go rotateLogs(ctx, a.db, int64(a.cfg.Engine.MaxLogSize)) // not waited for: it blocks if the disk stalls
		a.wg.Go(func() { a.canaries.WatchCommits(ctx, localCommits{a}, a.log) })
	}
	a.wg.Go(func() { a.intake.Run(ctx) })
	a.wg.Go(func() { a.activity.Run(ctx) })
	a.wg.Go(func() { a.members.RunJoin(ctx) })
	a.wg.Go(func() { a.must(a.bootstrap.Run(ctx)) })
	a.wg.Go(func() { a.addresses.Run(ctx) })
	a.wg.Go(func() { a.frontend.sharePasswords(ctx) })
	a.wg.Go(func() { a.frontend.connLog.run(ctx) })
	a.wg.Go(func() { a.rebuild.Run(ctx) })
	a.wg.Go(func() { a.readers.ensureFilesKnown(ctx) })
	a.wg.Go(func() { a.readers.kept.Run(ctx) })
	a.wg.Go(func() { a.must(a.proxy.ServeRW(a.listeners[0])) })
	a.wg.Go(func() { a.must(a.proxy.ServeRO(a.listeners[1])) })
	srv := a.newAdminServer()
	a.wg.Go(func() { a.must(srv.Serve(ctx, a.listeners[3])) })
}

// must stops the node if a component has failed.
func (a *Agent) must(err error) {
	if err != nil {
		a.fatal(err)
	}
}

// close stops all components, each before the components that it depends on. mysqld has exited
// before the log is closed.
func (a *Agent) close() {
	a.fatal(control.ErrStopped)
	if a.proxy != nil {
		_ = a.proxy.Close()
	}
	if a.db != nil {
		if err := a.db.Close(); err != nil {
			a.log.Error("server not stopped", telemetry.KeyError, err)
		} else if a.db.alters != nil {
			<-a.db.alters.Cancel()
		}
	}
	a.closeRelays()
	if a.transport != nil {
		_ = a.transport.Close()
	}
	for _, l := range a.listeners {
		if l != nil {
			_ = l.Close() // needed for listeners that no component owns yet
		}
	}
	if a.host != nil {
		a.host.Close()
	}
	a.wg.Wait()
	if a.wal != nil {
		if err := a.wal.Close(); err != nil {
			a.log.Error("log not closed", telemetry.KeyError, err)
		}
	}
}

// shutdown stops the node gracefully. On a node that is not the master, it first closes each
// session at a point where the client loses nothing. A master's sessions are handled by the
// switchover.
func (a *Agent) shutdown() {
	a.stopping.Store(true)
	if s := a.loop.Last(); s != nil && s.View.Gate != decide.GateOpen {
		ctx, cancel := context.WithTimeout(context.Background(), a.settings.Now().Switchover.Drain.D())
		a.proxy.DrainAll(ctx, busySessions(a.db.Server))
		cancel()
	}
	a.loop.Stop(stopTimeout)
}
