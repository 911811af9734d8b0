package agent

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"math/big"
	"os"
	"path/filepath"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/clients/accountadmin"
	"github.com/phxsql/phxsql/internal/cluster/clients/clientlog"
	"github.com/phxsql/phxsql/internal/cluster/clients/dictionary"
	"github.com/phxsql/phxsql/internal/cluster/clients/sessions"
	"github.com/phxsql/phxsql/internal/cluster/failover/control"
	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/cluster/insight/activity"
	"github.com/phxsql/phxsql/internal/cluster/members/bootstrap"
	"github.com/phxsql/phxsql/internal/cluster/members/membership"
	"github.com/phxsql/phxsql/internal/cluster/members/noderestart"
	"github.com/phxsql/phxsql/internal/cluster/members/rebuild"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/cluster/retention"
	"github.com/phxsql/phxsql/internal/cluster/verify/determinism"
	"github.com/phxsql/phxsql/internal/cluster/verify/rehearsal"
	"github.com/phxsql/phxsql/internal/consensus/host"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/internal/migration/replicator"
	"github.com/phxsql/phxsql/internal/mysql/applier"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/platform/proc"
	"github.com/phxsql/phxsql/internal/platform/release"
	"github.com/phxsql/phxsql/internal/platform/resolver"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/proxy/freshness"
	"github.com/phxsql/phxsql/internal/proxy/outcome"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/vfs"
	"github.com/phxsql/phxsql/wal"
)

// build creates all components in dependency order. No component runs until Agent.start is called,
// so a callback may refer to a component that is built later.
func (a *Agent) build(ctx context.Context) (err error) {
	if a.departure, err = openDeparture(a); err != nil {
		return err
	}
	a.resolver = resolver.New(resolver.Options{Dir: a.cfg.Node.DataDir, Logger: a.component("resolver")})
	if err := a.listeners.open(ctx, &a.cfg, a.resolver); err != nil {
		return err
	}
	if err := a.claimDirectory(); err != nil {
		return err
	}
	base, err := a.buildLog() // the log determines whether this node is a witness
	if err != nil {
		return err
	}
	if err := a.buildPeers(ctx); err != nil {
		return err
	}
	if err := a.buildVersion(ctx); err != nil {
		return err
	}
	if err := checkAndRecordSeries(a); err != nil {
		return err
	}
	a.frontend.log = a.component("proxy")
	a.frontend.cfg = &a.cfg
	a.frontend.secret = a.secret
	if err := a.frontend.open(a.advertised, a.witness()); err != nil {
		return err
	}
	if err := a.buildDatabase(); err != nil {
		return err
	}
	if err := a.buildRelays(ctx, base); err != nil {
		return err
	}
	if err := a.migrate(ctx); err != nil { // the journal has the cluster's version
		return err
	}
	if err := a.buildEvents(); err != nil {
		return err
	}
	a.buildChecks(ctx)
	if a.fork, err = newForkGuard(a); err != nil {
		return err
	}
	buildBackups(a)
	a.changes = newChanges(a)
	gate, err := a.buildProxy()
	if err != nil {
		return err
	}
	a.gates = gate
	a.diskGuard, a.memoryGuard = newGuards(a)
	a.buildControlLoop(gate)
	a.retention = retention.New(retention.Options{
		Self: a.cfg.Node.ID, Dir: datadir.LogDir(a.cfg.Node.DataDir), Group: a.group,
		Journal: a.journal.Journal, Server: a.db.Server, WAL: a.wal, Bases: a.bases, Peers: a.peers.Table, Loop: a.loop,
		Limits: func() config.Log { return a.settings.Now().Log }, Saved: a.events.Saved,
		Now: a.peers.Now, Archived: a.backups.archived, Readers: a.readers.kept.Needs, Logger: a.log,
	})
	a.buildPlanned()
	a.buildMembers()
	a.buildOperations()
	a.clientPath = newClientPath(a)
	a.virtualIP = newVirtualIP(a)
	a.replicator = newReplicator(a)
	a.rehearsals = newRehearsals(a)
	a.readOnly = newReadOnlyMode(a)
	a.activity = newActivity(a)
	a.rules = newRules(a)
	a.alerts = newAlerts(a)
	a.encryption = newEncryption(a)
	a.warmer = newWarmer(a)
	a.resources, a.tables = activity.NewResourceMeter(a.db.Diagnostics, a.db.PID), newTableReporter(a)
	return nil
}

// claimDirectory marks the data directory as belonging to this node, loads or creates the node's
// keys, checks the log's disk, and puts the log there.
func (a *Agent) claimDirectory() (err error) {
	if err := datadir.Claim(a.cfg.Node.DataDir, a.cfg.Node.ID); err != nil {
		return err
	}
	if err := a.openKeyStore(); err != nil {
		return err
	}
	if a.key, err = identity.MakeKey(a.cfg.Node.DataDir); err != nil {
		return err
	}
	logDisk := cmp.Or(a.cfg.Node.LogDir, a.cfg.Node.DataDir)
	if _, err := datadir.CheckDisk(logDisk, time.Duration(a.cfg.Consensus.Lease)/2); err != nil {
		return err
	}
	return datadir.PlaceLog(a.cfg.Node.DataDir, a.cfg.Node.LogDir, func() { a.log.Info("moving the log", telemetry.KeyTo, logDisk) })
}

func (a *Agent) buildDatabase() error {
	c := a.cfg.Server(a.install)
	c.KeepBinlog, c.Logger = func(file string) error { return a.salvage.Keep(file) }, a.component("mysqld")
	c.ReadBinlog = func(content []byte) { a.db.errant.ReadBinlog(content) }
	c.VolumeSize, _ = datadir.Volume(a.cfg.Node.DataDir)
	c.AtLeast = a.peers.AtLeast
	a.frontend.configureServer(&c)
	if a.opt.staged != nil {
		c.AddWrap(a.opt.staged.Expendable)
	}
	s, err := mysqld.Open(c)
	if err != nil {
		return err
	}
	s.Repairs.Keys = a.keyStore
	a.db = &localServer{Server: s, log: a.component("mysqld"), observed: make(chan control.Observation)}
	return nil
}

func (a *Agent) component(name string) *slog.Logger { return a.log.With(telemetry.KeyComponent, name) }

// buildLog opens the replicated log and the peer transport. It returns the initial state for the
// journal, which is the index that maps GTIDs and binary log positions to log entries.
func (a *Agent) buildLog() (base journal.Base, err error) {
	a.wal, err = wal.Open(wal.Options{FS: a.canaries.FS(vfs.OS{}),
		Dir: datadir.LogDir(a.cfg.Node.DataDir), Salvage: true, Index: true, Keys: a.keyStore.LogKeys(), Logger: a.component("wal")})
	if err != nil {
		return base, err
	}
	a.sealPlainFiles()
	a.transport, err = transport.New(transport.Options{
		Node: a.cfg.Node.ID, Listener: a.listeners.peer, Self: func() transport.Hello { return a.roster.Hello() },
		Credentials: a.creds, Resolver: a.resolver, Logger: a.component("transport"),
		Accepted: func(id paxos.NodeID) { a.host.Reconnected(id) },
		Locate:   func(id paxos.NodeID) string { return a.peers.Locate(id) },
		Admit: func(h transport.Hello) error { // checks the peer's membership, then its key and its release
			if err := a.roster.Admit(h); err != nil {
				return err
			}
			if err := a.keys.Admit(h); err != nil {
				return err
			}
			if err := a.peers.Admit(h); err != nil {
				return err
			}
			a.roster.NoteMove(h)
			return nil
		},
	})
	if err != nil {
		return base, err
	}
	a.bases = rebuild.BaseStore{Dir: a.cfg.Node.DataDir, Log: a.wal, Group: datadir.LogGroup, Keys: a.keyStore}
	if base, err = a.bases.Recover(); err != nil {
		return base, err
	}
	var clock func() paxos.Time
	if clock, a.skewedClock, err = leaseClock(a.log); err != nil {
		return base, err
	}
	a.host = host.New(host.Options{
		Log: a.wal, Clock: clock, Sender: a.transport, SendLater: a.transport.SendLater, Logger: a.component("host"), Guard: true,
		Failed: func(err error) { a.tasks.cancel(fmt.Errorf("the log has failed: %w", err)) },
	})
	pc := paxos.Defaults(a.cfg.Node.ID, randBelow)
	pc.Lease = time.Duration(a.cfg.Consensus.Lease)
	pc.Heartbeat = time.Duration(a.cfg.Consensus.Heartbeat)
	pc.ClockError = a.cfg.Consensus.ClockError
	a.group, err = a.host.Start(datadir.LogGroup, pc)
	return base, err
}

// buildPeers builds the components that track and communicate with the other members.
func (a *Agent) buildPeers(ctx context.Context) error {
	binding, err := membership.Bind(a.cfg.Node.DataDir, a.group.Leader().Members, a.cfg.Node.ID, a.advertised.Peer, a.cfg.Bootstrap.Members != "")
	if err != nil {
		return err
	}
	machine, err := os.Hostname()
	if err != nil {
		return fmt.Errorf("read the machine's name: %w", err)
	}
	members := a.group.Leader().Members
	if err := binding.BindMachine(ctx, a.cfg.Node.DataDir, members, machine); err != nil {
		return err
	}
	if membership.NeedsConfirmation(members, a.listeners.peer.Addr()) {
		a.transport.RequireConfirmation()
	}
	a.roster = membership.NewRoster(membership.RosterOptions{
		Self: a.cfg.Node.ID, Binding: binding, Log: a.wal.Identity(), Group: a.group,
		Transport: a.transport, PendingJoin: a.pendingJoin, Refused: a.host.Refused, Logger: a.log,
	})
	a.peers = peers.New(peers.Options{
		Self: a.cfg.Node.ID, Boot: a.boot, Transport: a.transport, Group: a.group, Known: a.roster.Known, Cluster: a.roster.Cluster,
		Resolver: a.resolver, Describe: a.announcement, Serves: a.serves, Changed: func() { go a.loop.Wake() }, Logger: a.log,
		Version: func() release.Number { return a.version.Get() }, Recheck: a.transport.Recheck,
	})
	a.addresses = peers.NewAddressCheck(a.peers)
	return a.checkMembership()
}

// buildVersion reads the cluster's version, and refuses to start beside members that are too old.
func (a *Agent) buildVersion(ctx context.Context) error {
	stored, err := datadir.ReadVersion(a.cfg.Node.DataDir)
	if err != nil {
		return err
	}
	a.version = &membership.Version{
		Dir: a.cfg.Node.DataDir, Stored: stored, Group: a.group, Roster: a.roster, Peers: a.peers, Logger: a.log,
		Settings: func() (*journal.Settings, <-chan struct{}) { return a.journal.Settings() },
		Change: func(ctx context.Context, change func(*journal.Settings) (entry.Change, error)) (*journal.Settings, error) {
			return a.settings.Change(ctx, change)
		},
	}
	// A node that has run this release starts in any case, because the quorum can depend on it.
	if done, err := a.migrationRecord().Load(); done > 0 || err != nil {
		return err
	}
	return a.version.CheckRunning(ctx, transport.Options{
		Node: a.cfg.Node.ID, Listener: a.listeners.peer, Self: a.roster.Hello, Credentials: a.creds, Resolver: a.resolver,
	})
}

// randBelow returns a random number in [0, n).
func randBelow(n int64) int64 {
	v, err := rand.Int(rand.Reader, big.NewInt(n))
	if err != nil {
		panic(fmt.Sprintf("agent: read random numbers: %v", err)) // the system's random source never fails
	}
	return v.Int64()
}

// checkMembership returns an error if the replicated log in the data directory does not belong to
// this node.
func (a *Agent) checkMembership() error {
	ms := a.group.Leader().Members
	if ms.Blank() {
		return nil
	}
	m, ok := ms.Find(a.cfg.Node.ID)
	if ok && m.Log != "" && m.Log != a.wal.Identity() {
		return hint.Add(fmt.Errorf("open log: member %d of cluster %s has log %s, but this log is %s", m.ID, ms.Cluster,
			m.Log, a.wal.Identity()), "this may be a copy of another node's data directory; each node needs its own")
	}
	return a.roster.Fenced()
}

// buildProxy builds the proxy, and returns the gate with which the control loop admits or blocks
// the proxy's clients.
func (a *Agent) buildProxy() (*gates, error) {
	a.frontend.attach(a.db.Server, a.peers, a.keys)
	a.frontend.cacheAccounts(accountLog{a}, func() bool { return a.loop.Last().Stalled() })
	a.frontend.passwords = openPasswords(a)
	a.lockouts = newLockouts(a)
	g := &gates{addr: a.peers.RWAddr, importSource: a.routeToSource,
		lease: a.group.LeaseValid, term: func() paxos.Ballot { return a.group.Leader().Term }, serves: a.frontend.writeCACertificate}
	po := proxy.Options{
		Socket: a.db.Socket(), Gate: g.allows, Key: serverKey(filepath.Join(filepath.Dir(a.db.Socket()), "data", "private_key.pem")),
		SigningKeyFor: a.frontend.proofFor, VerificationKeysOf: a.frontend.proofsOf,
		Node: uint64(a.cfg.Node.ID), HoldLimit: time.Duration(a.cfg.Proxy.ConnectTimeout),
		MaxSessions: a.cfg.Proxy.MaxConnections, ServerSessions: a.db.Options.ClientLimit, Logger: a.component("proxy"),
		SpareSessions: mysqld.SpareConnections, MayUseSpare: a.mayUseSpare, UserSessions: a.userSessions, SetGlobals: a.setGlobals,
	}
	a.failback = replicator.NewFailback(a.journal.Journal, a.peers, a.settings.Change)
	po.NativeHash = a.failback.NativeHash
	a.readers = newBinlogReaders(a)
	reloader := proxy.Reloader{Execute: func(ctx context.Context, text string) error { return a.db.Exec(ctx, "reload the grant tables", text) }}
	po.Interceptor, po.Binder = proxy.Interceptors{a.readers, proxy.Killer{}, reloader}, a.readers
	po.ServesStreams = streamSupport{a}.servesStreams
	po.ShownTables = proxy.RowEditor{Edit: applier.Unhidden, Warning: applier.UnhiddenWarning}
	members := &sessions.Members{Peers: a.peers}
	po.Members = members
	a.frontend.configureProxy(&po)
	a.clientLogs = clientlog.New(clientlog.Options{
		Dir: a.cfg.Node.DataDir, Keys: a.keyStore, Self: a.cfg.Node.ID, Peers: a.peers, Journal: a.journal.Journal, Logger: a.component("proxy"),
	})
	po.OnConnection, po.OnCommand = a.clientLogs.OnConnection, a.clientLogs.OnCommand
	reads := freshness.New(a.group, a.journal, a.db)
	a.configureFreshReads(&po, g, reads)
	po.AwaitCompleteGTIDSet = a.db.Batches.Settle
	po.ExplainLoss = a.incidents.ExplainLoss
	po.Outage = a.describeOutage
	po.Promoting, po.PeerRecovers = a.leaderIsPromoting, a.leaderRecovers
	po.Credentials = a.frontend.serveCredentials()
	po.Source = importSource{a}
	po.Lockouts = a.lockouts
	po.Writable, po.WritesLocally = func() bool { return g.term() != paxos.Ballot{} }, a.db.WritesLocally
	po.PublishGTIDsEagerly = a.db.Batches.Ledger().AddWaiter
	a.dictionary = dictionary.New(a.peers, a.journal.Journal, a.db.Server, a.witness)
	po.Outcomes = outcome.New(a.journal.Journal, a.group, a.traitsAt)
	a.programs = newPrograms(a)
	po.Programs = a.programs
	po.Searches = a.searches
	a.db.events.Allowed = a.searches.holdEvents(a.db.events.Allowed)
	a.db.events.Held = a.searches.heldEvents
	a.claims.Index = newChangeIndex(a)
	a.claims.Group, a.claims.Sessions = a.group, a.db.Sessions
	po.Recovery = a.claims
	po.Guard = a.inputs
	po.Counters = newAutoIncrement(a)
	po.EndSession = a.db.Sessions.EndAndWait
	po.Split = splitOptions(a, reads)
	po.RecordedVariables = determinism.DDLVariables
	p, err := proxy.New(po)
	if err != nil {
		return nil, err
	}
	a.proxy, g.proxy = p, p
	a.claims.Serve(p)
	g.epoch = func() uint64 { return uint64(a.journal.Epoch().Instance) }
	a.db.harmlessReaders, a.db.lockHolders = p.HarmlessReaders, p.LockHolders
	a.db.Sessions.Disconnect = p.DisconnectBlocker
	p.SetLogging(a.clientLogs.Configure(a.settings.At(), a.settings.Now())) // before the first client
	a.frontend.applySettings(p, a.settings.Now())
	rehearsal.ServeSamples(a.peers, p)
	a.forwarder = newReadForwarder(a)
	a.sessions = sessions.New(a.cfg.Node.ID, p, a.db.Server, members, sessions.Tasks{PostponeEvents: a.db.events.Postpone, Check: a.checker.Progress})
	return g, nil
}

// appliedThrough returns a log position through which the running server has applied everything.
func (a *Agent) appliedThrough() paxos.Instance {
	if s := a.loop.Last(); s != nil {
		return s.Applied
	}
	return 0
}

// buildControlLoop builds the loop that decides on the server's role.
func (a *Agent) buildControlLoop(g *gates) {
	a.backlog, a.progress = newBacklogMonitor(a), newProgress(a.journal, a.db, a.peers, a.claims.ExpectSwitchover)
	unproved := a.needsVerification()
	a.loop = control.New(control.Options{
		Self: a.cfg.Node.ID, Consensus: consensusAdapter{a.group}, Journal: a.journal, Server: a.db, Tail: a.tail, Gate: g, Restorer: a.rebuild,
		Peers: a.peers.Table, HealthChecks: healthChecks{a.canaries, a.db.Controls, a.diskGuard, a.searches},
		Findings: &a.checker.Eligibility, Reporter: a.reporter(), Logger: a.log,
		AwaitCatchUp: func(ctx context.Context, next paxos.NodeID) bool {
			return a.intake.AwaitCatchUp(ctx, func(ctx context.Context) error { return a.progress.await(ctx, next, a.group.Chosen()) })
		},
		PrepareDrain: func(ctx context.Context, wait time.Duration) bool { return a.proxy.PrepareSwitchover(ctx, wait) },
		AwaitApplied: a.progress.await, StartupPosition: a.caughtUp, DiskFull: a.logDiskFull, Removed: a.peers.Removed, Wanted: a.pendingJoin.Role,
		Rank:            a.rank,
		FailoverBlocked: a.pauses.FailoverBlocked, Paused: a.pauses.Paused,
		ReadOnly:    a.wantsReadOnly,
		ImportState: func() decide.ImportState { return replicator.ImportState(a.journal.Journal) },
		Busy: func() (time.Duration, bool) {
			s, err := proc.StatOf(a.db.PID())
			return s.Busy, err == nil
		},
		Threads:    func() proc.ThreadStates { return proc.StatesOf(a.db.PID()) },
		Restarting: a.db.restarting, StallsFollow: a.incidents.StallsFollow,
		HasData: a.db.Data.Initialized() || a.db.Data.Damaged() != nil, Unverified: a.db.Data.Unverified() || unproved, FromLog: unproved,
	})
}

// buildMembers builds the components that manage membership or operate on individual members.
func (a *Agent) buildMembers() {
	callPromote.Handle(a.peers, a.onPromote)
	a.members = membership.New(membership.Options{
		Self: a.cfg.Node.ID, Name: a.cfg.DisplayName(), Peer: a.advertised.Peer, Engine: a.release, Credentials: a.creds,
		Group: a.group, Transport: a.transport, Roster: a.roster, Keys: a.keys, PendingJoin: a.pendingJoin, Peers: a.peers,
		Node: localNode{a}, Planned: a.planned, AwaitApplied: a.progress.await, Encrypted: a.cfg.Encryption.On(),
		Settings: a.journal.Settings, Change: a.settings.Change, Stopped: a.loop.Done(), Logger: a.log,
		AdmitEngine: admitEngine(a), Moving: func(ctx context.Context, from, to string) error { return a.bootstrap.ReplaceHost(ctx, from, to) },
	})
	a.bootstrap = bootstrap.NewManager(bootstrap.Options{
		Config: &a.cfg, Peer: a.advertised.Peer, Boot: a.boot, Log: a.wal.Identity(), Credentials: a.creds, Group: a.group, Leading: localNode{a}.leading,
		Roster: a.roster, PendingJoin: a.pendingJoin, Members: a.members, Node: localNode{a}, Peers: a.peers, RW: localAddress(a.listeners.rw),
		Settings: a.journal.Settings, Change: a.settings.Change, Password: a.opt.Password, Reload: a.opt.Reload, Paused: a.fork.Pending, Logger: a.log,
	})
	chosenAtStart := a.group.Chosen()
	a.tokens = membership.NewTokens(membership.TokenOptions{
		Self: a.cfg.Node.ID, Secret: a.secret, SecretFile: a.cfg.Cluster.SecretFile, Peers: a.peers, Cluster: a.roster.Cluster,
		Settings: a.journal.Settings, Change: a.settings.Change, Admit: a.members.Admit, Now: a.peers.Now, Logger: a.log,
		Known:    func(id paxos.NodeID) bool { _, ok := a.group.Leader().Members.Find(id); return ok },
		Replayed: func() bool { return a.journal.Through() >= chosenAtStart },
	})
	a.restart = noderestart.New(noderestart.Options{
		Self: a.cfg.Node.ID, Group: a.group, Peers: a.peers, Planned: a.planned, Departure: a.departure, Serves: a.gateOpen, Dir: a.cfg.Node.DataDir,
		Check: a.opt.Restart, Runs: a.engineRelease, Config: nextConfig(a), Logger: a.log,
		Install: a.db.Install(), RestartEngine: a.restartEngine, StartOptions: a.cfg.Engine.Options,
		Server: a.db.Server, Settings: a.journal, TrialDir: config.UpgradeTrialDirOf(&a.cfg), TrialKeyDir: a.cfg.ScratchKeyDir("trial"),
		Settle: func(ctx context.Context) (func(), error) { return a.db.alters.Settle(ctx) },
		Clone:  a.rebuild.CopyLocal, Space: a.backups.space,
	})
	a.accounts = accountadmin.New(accountadmin.Options{
		Self: a.cfg.Node.ID, Clients: a.db.Accounts, Agents: a.db.Agents,
		Role: roleGuard{a}, Source: a.source, Journal: a.journal, Peers: a.peers, Key: a.key,
		Members: func() []paxos.Member { return a.group.Leader().Members.List },
		Master:  a.serves, Change: a.settings.Change, Stopped: a.loop.Done(), Logger: a.log,
	})
}

// consensusAdapter adapts a host.Group to the control loop's consensus interface.
type consensusAdapter struct{ *host.Group }

func (c consensusAdapter) Leadership() paxos.Leadership { return c.Leader().Leadership }

func (c consensusAdapter) Members() paxos.Members { return c.Leader().Members }
