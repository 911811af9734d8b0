package agent

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/phxsql/phxsql/internal/admin/apiserver"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/clients/accountadmin"
	"github.com/phxsql/phxsql/internal/cluster/clients/claims"
	"github.com/phxsql/phxsql/internal/cluster/clients/clientlog"
	"github.com/phxsql/phxsql/internal/cluster/clients/dictionary"
	"github.com/phxsql/phxsql/internal/cluster/clients/lockout"
	"github.com/phxsql/phxsql/internal/cluster/clients/readforward"
	"github.com/phxsql/phxsql/internal/cluster/clients/rules"
	"github.com/phxsql/phxsql/internal/cluster/clients/sessions"
	"github.com/phxsql/phxsql/internal/cluster/encryption"
	"github.com/phxsql/phxsql/internal/cluster/failover/backlog"
	"github.com/phxsql/phxsql/internal/cluster/failover/clientpath"
	"github.com/phxsql/phxsql/internal/cluster/failover/control"
	"github.com/phxsql/phxsql/internal/cluster/failover/health"
	"github.com/phxsql/phxsql/internal/cluster/failover/incident"
	"github.com/phxsql/phxsql/internal/cluster/failover/placement"
	"github.com/phxsql/phxsql/internal/cluster/failover/runaway"
	"github.com/phxsql/phxsql/internal/cluster/failover/virtualip"
	"github.com/phxsql/phxsql/internal/cluster/failover/warmup"
	"github.com/phxsql/phxsql/internal/cluster/insight/activity"
	"github.com/phxsql/phxsql/internal/cluster/insight/alert"
	"github.com/phxsql/phxsql/internal/cluster/insight/eventlog"
	"github.com/phxsql/phxsql/internal/cluster/insight/tables"
	"github.com/phxsql/phxsql/internal/cluster/members/bootstrap"
	"github.com/phxsql/phxsql/internal/cluster/members/departure"
	"github.com/phxsql/phxsql/internal/cluster/members/membership"
	"github.com/phxsql/phxsql/internal/cluster/members/noderestart"
	"github.com/phxsql/phxsql/internal/cluster/members/operations"
	"github.com/phxsql/phxsql/internal/cluster/members/planned"
	"github.com/phxsql/phxsql/internal/cluster/members/rebuild"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/cluster/retention"
	"github.com/phxsql/phxsql/internal/cluster/settings"
	"github.com/phxsql/phxsql/internal/cluster/verify/consistency"
	"github.com/phxsql/phxsql/internal/cluster/verify/histograms"
	"github.com/phxsql/phxsql/internal/cluster/verify/rehearsal"
	"github.com/phxsql/phxsql/internal/consensus/host"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/internal/migration/replicator"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/platform/keystore"
	"github.com/phxsql/phxsql/internal/platform/resolver"
	"github.com/phxsql/phxsql/internal/platform/staging"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/proxy/freshness"
	"github.com/phxsql/phxsql/internal/proxy/programs"
	"github.com/phxsql/phxsql/internal/recovery/diskcopy"
	"github.com/phxsql/phxsql/internal/recovery/undo"
	"github.com/phxsql/phxsql/wal"
)

// ErrRestart is returned by Run when the node has shut down cleanly because a restart was
// requested. The caller must then start the node again.
var ErrRestart = errors.New("the node must be restarted")

// Options holds what a node needs in addition to its configuration.
type Options struct {
	Logger   *slog.Logger
	Events   *telemetry.Events    // may be nil
	Registry *prometheus.Registry // may be nil
	// KeysOpened, if not nil, receives the node's keys before the node reads any data.
	KeysOpened func(*keystore.Store)
	// Ready, if not nil, is called once, when the admin API is available.
	Ready func()
	// Stopping, if not nil, runs in its own goroutine during a graceful shutdown. Its context lasts while the node
	// takes steps that end by themselves if they make no progress.
	Stopping func(context.Context)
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

	// started, if not nil, receives the Agent once the node is running. serveTrial uses the field
	// to access the temporary node that it runs for a test restore.
	started chan<- *Agent
	// staged, if not nil, has the reservation of that temporary node's directory.
	staged *staging.Space
}

// Agent is one running node. It holds the components that are needed by other components or by the
// admin API. The code in lifecycle.go starts and stops the components.
type Agent struct {
	cfg        config.Config
	opt        Options
	log        *slog.Logger
	boot       string                        // identifies this run of the node
	ownCommon  atomic.Pointer[config.Common] // see commonOptions
	nextEngine atomic.Pointer[engineChange]  // set while a restart of only mysqld is pending
	tasks      *tasks
	departure  *departure.Node

	// The machine and the node's identity.
	install     install.Install
	noEngine    error // why no MySQL installation was found; a witness runs without one
	advertised  config.Addresses
	listeners   listeners
	skewedClock bool // set if fault injection can skew the clock that measures leases
	secret      *identity.Secret
	creds       *identity.Credentials
	key         *identity.Key   // nil until this node has claimed the data directory
	keyStore    *keystore.Store // nil without encryption at rest

	// The replicated log, and the connections to other nodes.
	wal       *wal.Log
	host      *host.Host
	group     *host.Group
	bases     rebuild.BaseStore
	retention *retention.Retention
	resolver  *resolver.Resolver
	transport *transport.Transport
	peers     *peers.Peers
	addresses *peers.AddressCheck

	// The local mysqld, and the components that carry transactions between it and the log.
	db *localServer
	relays

	// The client ports.
	frontend       frontend
	clientLogs     *clientlog.Logs
	proxy          *proxy.Proxy
	dictionary     *dictionary.Reader
	programs       *programs.Catalog
	sessions       *sessions.Clients
	readers        *binlogReaders
	clientPath     *clientpath.Monitor
	virtualIP      *virtualip.Keeper
	staleness      *freshness.Monitor
	accountChanges *accountChanges
	forwarder      *readforward.Forwarder
	searches       *searchGuard

	// Failover and switchover.
	loop        *control.Control
	claims      *claims.Cluster
	incidents   *incident.Examiner
	canaries    *health.Checks
	diskGuard   *runaway.Disks
	crowd       runaway.Crowd
	memoryGuard *runaway.Guard
	planned     *planned.Coordinator
	pauses      *settings.Pauses
	preference  *placement.Preference
	progress    *progress
	backlog     *backlog.Monitor
	keyless     backlog.Keyless
	counters    tables.Counters
	warmer      *warmup.Warmer

	admin *apiserver.Server // the admin API and the action log

	// Membership.
	pendingJoin *membership.PendingJoin
	roster      *membership.Roster
	members     *membership.Service
	keys        *membership.Keys
	version     *membership.Version
	tokens      *membership.TokenService
	bootstrap   *bootstrap.Manager

	// Verification and recovery of data.
	checker *consistency.Checker
	rebuild *rebuild.Rebuilder
	salvage *eventlog.Salvage
	backups *backups
	fork    *diskcopy.ForkGuard
	changes *undo.Changes

	// Administration and migration.
	settings   *settings.Shared
	encryption *encryption.Service
	events     *eventlog.Log
	activity   *activity.Recorder
	rules      *rules.Rules
	alerts     *alert.Service
	lockouts   *lockout.Tracker
	histograms *histograms.Copier

	executedText gtid.Formatter // for the status
	resources    *activity.ResourceMeter
	tables       *tables.Reporter
	accounts     *accountadmin.Keeper
	restart      *noderestart.Restarter
	operations   *operations.Runner
	rehearsals   *rehearsal.Host
	readOnly     *readOnlyMode
	gates        *gates
	replicator   *replicator.Replicator
	failback     *replicator.Failback
}

// check validates the machine, the secret and the MySQL installation before anything is modified.
func (a *Agent) check(ctx context.Context) error {
	var err error
	if a.pendingJoin, err = membership.ReadPendingJoin(a.cfg.Node.DataDir); err != nil {
		return err
	}
	if err := a.cfg.CheckMachine(); err != nil {
		return err
	}
	if _, err := keystore.Read(a.cfg.Node.DataDir, a.cfg.Encryption.KeyDir); err != nil {
		return err
	}
	if err := checkClock(); err != nil {
		return err
	}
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
			return nil // continue without MySQL: a witness does not need it, and an existing log may show that this node is a witness
		}
		return a.noEngine
	}
	return err
}
