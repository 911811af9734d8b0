package agent

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/failover/flowcontrol"
	"github.com/phxsql/phxsql/internal/cluster/members/rebuild"
	"github.com/phxsql/phxsql/internal/cluster/verify/consistency"
	"github.com/phxsql/phxsql/internal/cluster/verify/determinism"
	"github.com/phxsql/phxsql/internal/cluster/verify/errant"
	"github.com/phxsql/phxsql/internal/consensus/replica"
	"github.com/phxsql/phxsql/internal/migration/replicator"
	"github.com/phxsql/phxsql/internal/mysql/applier"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/platform/proc"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/internal/replication/relay/source"
	"github.com/phxsql/phxsql/internal/replication/relay/tail"
	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/wal"
)

// The server IDs that the agent itself uses in replication. They cannot collide with the server ID
// of a mysqld, because node IDs are small.
const (
	sourceServerID = 1<<32 - 2
	tailServerID   = 1<<32 - 3
)

// sourceUser is the only account with which the local server can replicate from its node.
const sourceUser = "phxsql_source"

// relays holds the components that carry transactions between the server and the log.
type relays struct {
	journal  journalAdapter
	source   *source.Source
	sourceLn net.Listener
	tail     *tail.Tails
	intake   *flowcontrol.Throttle

	inspector *sqladmin.Inspector
	inputs    *determinism.Master
}

// journalAdapter adapts a journal.Journal to the control loop's interface.
type journalAdapter struct{ *journal.Journal }

// Position returns the journal's log position, the current epoch, and the node that began the
// epoch. The position is read first, so the epoch may be newer than the position, but never older.
func (j journalAdapter) Position() (paxos.Instance, uint64, paxos.NodeID) {
	at := j.Through()
	e := j.Epoch()
	return at, e.Number, paxos.NodeID(e.Node)
}

func (j journalAdapter) Wait(ctx context.Context, through paxos.Instance) error {
	return j.WaitThrough(ctx, through)
}

// Run adds newly chosen entries to the journal, until ctx is canceled or the log cannot be read.
func (j journalAdapter) Run(ctx context.Context) error {
	return fmt.Errorf("the log cannot be read: %w", j.Follow(ctx))
}

// buildRelays builds the components that carry transactions between mysqld and the replicated log.
// The journal indexes the log by GTID. The source serves the log to mysqld as a replication source,
// on a private loopback port. The tail reads the master's binary log, and appends its transactions
// to the replicated log.
func (a *Agent) buildRelays(ctx context.Context, base journal.Base) error {
	snapshot, err := a.bases.ReadSnapshot()
	if err != nil {
		a.log.Warn("reading the whole log", telemetry.KeyError, err)
	}
	a.journal = journalAdapter{journal.FromSnapshot(a.group, base, snapshot, a.component("journal"))}
	a.db.dropped, a.db.events.Disabled = a.journal.Dropped, a.disabledEvents
	a.db.xa.log = a.journal.Journal
	a.db.events.Events, a.db.events.Logger = a.db.Events, a.db.log
	a.db.events.Allowed = eventsAllowed(a.journal.Journal, a.cfg.Engine.RunEvents)
	a.db.events.OffAsOnSource = func() bool {
		s, _ := a.journal.Settings()
		return replicator.SchedulerOffAsOnSource(s)
	}
	if a.db.alters, err = newAlterFollower(ctx, a); err != nil {
		return err
	}
	a.db.Spatial.Interrupt = func() { a.db.alters.Cancel() }
	a.db.Variables.Interrupt = a.db.Spatial.Interrupt
	a.db.Histograms.Interrupt = a.db.Spatial.Interrupt
	if a.inspector, err = a.db.NewInspector(); err != nil {
		return err
	}
	a.inputs = determinism.New(determinism.Options{
		Server: a.inspector, Suspect: func(tables []table.Name) { a.checker.Suspect(tables) }, FillsZones: a.db.Zones.IsLoader,
		Refuse: func(connection uint32, e *wire.Error) { a.proxy.Refuse(connection, e) }, Logger: a.component("inputs"),
		Variables: func(connection uint32) proxy.Variables { return a.proxy.Variables(connection) },
		Reported: func(connection uint32, name string) proxy.ReportedVariable {
			return a.proxy.ReportedVariable(connection, name)
		},
		Releases:            a.mixedReleases,
		LoginOptionsChanged: func() time.Time { return a.db.Options.LoginOptionsChanged() },
	})
	a.db.skipped = func(reason string) { a.loop.Skipped(reason) }
	a.db.errant, err = errant.New(errant.Options{
		Self: a.cfg.Node.ID, Dir: a.cfg.Node.DataDir, Journal: a.journal.Journal, Binlog: a.db.Binlog, Peers: a.peers,
		Server: a.db.ServerUUID, Master: a.serves, Markers: a.db.alters.Markers, Logger: a.log,
	})
	if err != nil {
		return err
	}
	if err := a.buildSettings(); err != nil {
		return err
	}
	a.group.CoalesceSteadyLoad(func() bool { return a.settings.Now().Replication.GroupCommit })
	a.intake = flowcontrol.New(ctx, flowcontrol.Options{
		Self: a.cfg.Node.ID, Log: a.group, Peers: a.peers.Table, Members: func() []paxos.Member { return a.group.Leader().Members.List },
		Serves: func() bool { _, reads := importEpoch(a.loop.Last()); return reads || a.gateOpen() },
		MaxLag: func() time.Duration { return a.settings.Now().Flow.MaxLag.D() }, Logger: a.log,
	})
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return fmt.Errorf("listen for the local server: %w", err)
	}
	a.sourceLn = ln
	password := rand.Text()
	a.db.source = applier.Source{Host: "127.0.0.1", Port: ln.Addr().(*net.TCPAddr).Port, User: sourceUser, Password: password}
	a.source = source.New(a.group, a.journal.Journal, source.Options{
		User: sourceUser, Password: password,
		ServerID: sourceServerID, ServerUUID: deriveUUID(a.secret, "log"), ServerVersion: a.release,
		Alters: a.db.alters, BatchedApply: func() bool { return a.settings.Now().Replication.BatchedApply }, Saturated: proc.Saturated,
		OmitSkipped: func() bool { s := a.loop.Last(); return s != nil && s.View.Rebuild.Accepted },
		Options:     replicaOptions{a.settings, a},
		SyncLog:     func(ctx context.Context) error { return syncChosen(ctx, a.wal, a.group.Chosen()) },
		CaughtUp:    a.caughtUp, Errant: a.db.errant.Harmless, OnRefuse: a.sourceRefused,
		HoldForCheck: func(ctx context.Context, text []byte) bool { return a.checker.Hold(ctx, text) }, Logger: a.component("source"),
	}.For(a.db.Applier()))
	a.rebuild = rebuild.New(rebuild.Options{
		Self: a.cfg.Node.ID, Version: a.release, Admin: a.advertised.Admin, Credentials: a.creds,
		Rate: int64(a.cfg.Copy.Rate), ReplayRate: int64(a.cfg.Copy.ReplayRate), Server: a.db.Server, Journal: a.journal.Journal, Group: a.group,
		Verification: rebuild.VerificationFile{Path: filepath.Join(a.cfg.Node.DataDir, "verification.json"), Keys: a.keyStore},
		Base:         a.bases, Peers: a.peers, Node: localData{a}, CommitTime: a.intake.CommitTime, KeepRole: roleGuard{a}.Keep,
		Compare: func(ctx context.Context, master paxos.NodeID, from *consistency.Cursor) (consistency.VerifyAnswer, error) {
			return a.checker.Verify(ctx, master, from)
		},
		Logger: a.log,
	})
	a.tail = tail.NewTails(ctx, a.newTail, a.db.releaseCommits)
	return nil
}

// deriveUUID returns a UUID that is the same on every node of the cluster.
func deriveUUID(secret *identity.Secret, use string) gtid.UUID {
	return gtid.DeriveUUID(secret.Derive("uuid of " + use))
}

// caughtUp returns the log position at which this node counts as caught up. The position covers all
// entries that were chosen before the node started. The second result is false until the position
// is known.
//
// The position comes from the leader, but a newly elected leader may not know all chosen entries
// yet. Another member's position is therefore trusted only after that member has announced that it
// is the master, or that it replicates from an external source server.
func (a *Agent) caughtUp() (paxos.Instance, bool) {
	v := a.group.Leader()
	if v.Leader == a.cfg.Node.ID {
		return a.group.Chosen(), v.Ready
	}
	an, ok := a.peers.Alive(v.Leader)
	reads := an.Member.Follow != nil && (an.Member.Follow.Connected || an.Member.Follow.Leading)
	return max(an.Member.Log.Chosen, a.rebuild.Through()), ok && (an.Member.Master || reads)
}

// syncChosen waits until the local log contains a record that marks all entries through the given
// position as chosen, and then syncs the log. The wait is needed because an idle member writes that
// record only at its next heartbeat.
func syncChosen(ctx context.Context, log *wal.Log, through paxos.Instance) error {
	for {
		stored, err := replica.RecoverMetadata(log, datadir.LogGroup)
		if err != nil {
			return err
		}
		if stored.Chosen >= through {
			_, err := log.Sync()
			return err
		}
		if err := retry.Sleep(ctx, 10*time.Millisecond); err != nil {
			return err
		}
	}
}

// sourceRefused is called when the node refuses a replication request from its own mysqld. It tells
// the control loop why mysqld cannot replicate from the log.
func (a *Agent) sourceRefused(err error) {
	if _, ok := errors.AsType[*journal.TrimmedError](err); ok {
		go a.loop.Refused(err.Error())
	} else if errors.Is(err, source.ErrSkipped) {
		go a.loop.Skipped(err.Error())
	}
}

func (a *Agent) newTail(ctx context.Context, epoch uint64) *tail.Tail {
	user, password := a.db.Agent()
	return tail.New(a.intake, a.journal, tail.Options{
		Socket: a.db.Socket(), User: user, Password: password, ReplicaID: tailServerID, ReplicaUUID: deriveUUID(a.secret, "tail"),
		Epoch: epoch, Node: uint64(a.cfg.Node.ID), Errant: a.db.errant.Harmless, Amender: a.inputs.NewAmender(ctx), Logger: a.component("tail"),
		ExpandDeletions: true, Saturated: func() bool { return a.settings.Now().Replication.GroupCommit && proc.Saturated() },
		Refuse:  func(connection uint32, e *wire.Error) { a.proxy.Refuse(connection, e) },
		Grouped: a.group.Coalesce, UseBatchPolicy: func() (func() error, error) { return proc.UseBatchPolicy(a.db.PID()) },
	})
}
