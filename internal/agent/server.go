package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/alter"
	"github.com/phxsql/phxsql/internal/cluster/failover/control"
	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/cluster/failover/eventscheduler"
	"github.com/phxsql/phxsql/internal/cluster/verify/errant"
	"github.com/phxsql/phxsql/internal/mysql/applier"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// localServer adapts a mysqld.Server to the control loop's server interface.
type localServer struct {
	*mysqld.Server
	log    *slog.Logger
	events eventscheduler.Scheduler
	// harmlessReaders, if not nil, returns the connections that a demotion spares.
	harmlessReaders func() map[uint64]bool
	lockHolders     func() []uint32 // see proxy.Proxy.LockHolders
	// configure, if not nil, gives the server the cluster's current options before each start.
	configure func(context.Context)
	// migrate, if not nil, runs the cluster's migrations during a promotion; see settings.Shared.Migrate.
	migrate func(context.Context) error
	// recordOptions, if not nil, records the server's startup options in the log before the server
	// becomes writable.
	recordOptions func(context.Context) error
	// These functions, if not nil, are the steps of package autoincrement. MakeWritable restores the
	// counters only after the read-only mode; the proxy does so at the end of a recovery phase.
	reviewCounters, saveCounters, restoreCounters func(context.Context)
	// retries reports whether restarting the applier is enough to recover from a replication error;
	// see replicator.Replicator.Retries. The field is set before the server first starts.
	retries func(executed *gtid.Set, errno int, message string) bool
	// skipped is called to report that the server has skipped a transaction of the log. It must be
	// set if the field errant is set.
	skipped func(reason string)
	errant  *errant.Keeper  // nil if there is no log to compare with
	alters  *alter.Follower // set before the server first starts
	source  applier.Source  // the replication source that serves the node's log as a binary log; guarded by the role mutex
	uuid    atomic.Pointer[gtid.UUID]

	process atomic.Pointer[serverProcess] // the running process; nil during a deliberate restart, so that the old process's exit is not reported
	owned   atomic.Bool                   // set once the server has taken over its prepared XA transactions; see OwnPrepared
	// fenced is true while the master is in the cluster's read-only mode: from the call of Fence
	// until the server becomes writable, becomes a replica or restarts. It changes only while the
	// role mutex is held.
	fenced  atomic.Bool
	fencing fencing
	// unfencings counts the calls of unfence and refence. It is odd between the two.
	unfencings atomic.Uint64
	// dropsFinished is set once any interrupted DROP statements for stored routines have been
	// completed; see finishDrops.
	dropsFinished atomic.Bool
	dropped       droppedRoutines // set before the server first starts
	xa            preparedCheck

	role sync.Mutex // held while the server's role or its accounts change
	// observed passes the state of a replica from Observe to runRemedies, unless that is busy.
	observed chan control.Observation
	stall    applierStall // used only by runRemedies
}

// serverProcess represents one run of mysqld.
type serverProcess struct {
	exited    func(cause error)
	unwatched chan struct{} // closed when OwnPrepared takes the process over
}

// ServerUUID returns the server's UUID, or zero before its first start.
func (d *localServer) ServerUUID() gtid.UUID {
	if u := d.uuid.Load(); u != nil {
		return *u
	}
	return gtid.UUID{}
}

// Crashed returns how long the supervisor delays the next start after a crash.
func (d *localServer) Crashed() time.Duration { return d.Crashes().Wait(time.Now()) }

func (d *localServer) Init(ctx context.Context, unproved bool) error {
	return d.Initialize(ctx, unproved)
}

func (d *localServer) Start(ctx context.Context, exited func(cause error)) error {
	if d.configure != nil {
		d.configure(ctx)
	}
	if err := d.Server.Start(ctx); d.Keyring.NoteStart(err) || errors.Is(err, mysqld.ErrNoProgress) || errors.Is(err, install.ErrSeriesChanged) {
		return control.HarmlessError{Err: err}
	} else if err != nil {
		return err
	}
	text, err := d.Server.ServerUUID(ctx)
	if err == nil {
		var u gtid.UUID
		if u, err = gtid.ParseUUID(text); err == nil {
			d.uuid.Store(&u)
		}
	}
	if err == nil {
		err = d.Repairs.Finish(ctx)
	}
	if err != nil {
		return errors.Join(err, d.Server.Kill())
	}
	if err := d.prepareAsReplica(ctx); err != nil {
		return errors.Join(err, d.Server.Kill())
	}
	d.owned.Store(false)
	d.fenced.Store(false)
	d.dropsFinished.Store(false)
	d.xa.done.Store(false)
	d.xa.killing.Store(false)
	d.watch(exited)
	return nil
}

// prepareAsReplica prepares a newly started server to run as a replica, by turning off the wait for
// semi-sync acknowledgments. That is safe because no commit is waiting for an acknowledgment yet.
func (d *localServer) prepareAsReplica(ctx context.Context) error {
	set, err := d.ExecutedSet(ctx)
	if err != nil {
		return err
	}
	if d.errant != nil {
		d.errant.Started(set)
	}
	return d.Binlog.DisableSemiSync(ctx)
}

// watch calls exited in the background when the mysqld process exits, unless the exit is part of
// a restart by OwnPrepared.
func (d *localServer) watch(exited func(cause error)) {
	l := &serverProcess{exited, make(chan struct{})}
	d.process.Store(l)
	ended := d.Exited()
	go func() {
		select {
		case <-ended:
		case <-l.unwatched:
		}
		if d.process.CompareAndSwap(l, nil) {
			l.exited(d.exitCause())
		}
	}()
}

// exitCause returns why the last server process has exited.
func (d *localServer) exitCause() error {
	e, _ := d.LastExit()
	switch c := d.Crashes(); {
	case e.Requested && d.xa.killing.Load():
		return control.HarmlessError{Err: applier.ErrPreparedLost}
	case !e.Requested && c.Last.Damage:
		return control.DamageError{Err: errors.New(c.Reason)}
	case !e.Requested && c.Reason != "":
		return errors.New(c.Reason)
	}
	return errors.New(e.Reason)
}

// OwnPrepared runs once per promotion. It makes the server adopt the prepared XA transactions that
// it has received through replication, so that clients can commit or roll them back. OwnPrepared
// may restart the server, either to adopt the transactions or because the startup options have
// changed. OwnPrepared first completes any interrupted DROP statements for stored routines (see
// finishDrops), and runs the cluster's migrations, which can change those options.
func (d *localServer) OwnPrepared(ctx context.Context) error {
	d.role.Lock()
	err := errors.Join(d.finishDrops(ctx), d.reconcilePrepared(ctx))
	d.role.Unlock()
	if err != nil || d.owned.Load() {
		return err
	}
	if err := d.endReuseChecks(ctx); err != nil {
		return err
	}
	if d.migrate != nil {
		if err := d.migrate(ctx); err != nil {
			return err
		}
	}
	l := d.process.Swap(nil)
	if l == nil {
		return sqladmin.ErrNotRunning
	}
	close(l.unwatched)
	_, err = d.Server.AdoptPrepared(ctx)
	if d.PID() == 0 {
		l.exited(d.exitCause())
		return errors.Join(err, sqladmin.ErrNotRunning)
	}
	d.owned.Store(err == nil)
	d.watch(l.exited)
	return err
}

// restarting reports whether OwnPrepared is restarting the server.
func (d *localServer) restarting() bool { return d.process.Load() == nil }

// Stop shuts the server down. If this follower is executing an ALTER TABLE concurrently with the
// master, that statement gets one second to roll back. If the rollback takes longer, the server is
// killed.
func (d *localServer) Stop(ctx context.Context) error {
	select {
	case <-d.alters.Cancel():
	case <-time.After(time.Second):
	}
	return d.Shutdown(ctx)
}

// Kill kills the server process without waiting for it. The callback serverProcess.exited reports
// the exit. If the process is blocked on disk I/O, even SIGKILL does not end it, and the callback
// is not called.
func (d *localServer) Kill(report func(error)) {
	go func() {
		if err := d.Server.Kill(); err != nil {
			report(err)
		}
	}()
}

// releaseCommits turns off the wait for semi-sync acknowledgments, so that a demoted, read-only
// master can run as a replica. It also rotates the binary log, so that the server need not scan the
// current file when this node next connects as its semi-sync replica. Errors are ignored, because
// StartReplica turns off the wait again, and the rotation is only an optimization.
func (d *localServer) releaseCommits(ctx context.Context) {
	if d.Binlog.DisableSemiSync(ctx) == nil {
		_ = d.Binlog.Rotate(ctx)
	}
}

func (d *localServer) StartReplica(ctx context.Context) error {
	d.role.Lock()
	defer d.role.Unlock()
	select {
	case <-d.alters.Cancel(): // a concurrent ALTER TABLE depends on the transactions received so far, so roll it back first
	case <-ctx.Done():
		return fmt.Errorf("roll back ALTER TABLE: %w", ctx.Err())
	}
	// Ignore ErrLogBehind, which means that the local log lacks some of the server's transactions.
	// Waiting for them could deadlock after an outage of all members: the log is completed only
	// once there is a leader, and a member must replicate before it can become the leader.
	if err := d.finishDrops(ctx); err != nil && !errors.Is(err, journal.ErrLogBehind) {
		return err
	}
	d.owned.Store(false)
	d.fenced.Store(false)
	d.GTIDTable.Release()
	if err := d.Binlog.DisableSemiSync(ctx); err != nil {
		return err
	}
	if err := d.reconcilePrepared(ctx); err != nil && !errors.Is(err, journal.ErrLogBehind) {
		return err
	}
	return d.Server.Replica.Start(ctx, d.source)
}

// StopReplica stops replication, as the first step of every promotion. It waits until no account
// change is in progress; see package accountadmin.
func (d *localServer) StopReplica(ctx context.Context) error {
	d.role.Lock()
	defer d.role.Unlock()
	d.alters.Cancel() // roll back any concurrent ALTER TABLE; a promotion need not wait for the rollback
	return d.Server.Replica.Stop(ctx, false)
}

// MakeWritable configures semi-sync replication so that each commit waits until its transaction is
// chosen in the replicated log, and then turns off super_read_only. It verifies the semi-sync
// configuration before and after turning that variable off. The tail (the node's semi-sync replica)
// must already be connected. No client is admitted before MakeWritable returns.
func (d *localServer) MakeWritable(ctx context.Context) error {
	d.role.Lock()
	defer d.role.Unlock()
	d.xa.done.Store(false)
	if d.events.Journal != nil {
		d.events.Begin(d.Exited())
	}
	if d.recordOptions != nil {
		if err := d.recordOptions(ctx); err != nil {
			return fmt.Errorf("record the server's options: %w", err)
		}
	}
	d.applyOptions(ctx)
	d.reloadGrants(ctx)
	if err := errors.Join(d.RenewUUIDAfterCrash(), d.GTIDTable.Protect(ctx)); err != nil {
		return err
	}
	if err := d.Binlog.EnableSemiSync(ctx); err != nil {
		return err
	}
	if err := d.Binlog.SetReadOnly(ctx, false); err != nil {
		return err
	}
	if d.fenced.Swap(false) && d.restoreCounters != nil {
		d.restoreCounters(ctx)
	}
	return d.Binlog.CheckSemiSync(ctx)
}

// applyOptions applies recent changes of the cluster's mysqld options during a promotion. This is
// necessary because a follower applies such changes only periodically. A failure is only logged,
// because it must not prevent the promotion. The periodic check retries, and reports the problem.
func (d *localServer) applyOptions(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if _, _, err := d.Options.Apply(ctx); err != nil {
		d.log.Warn("options not changed before the promotion", telemetry.KeyError, err)
	}
}

// renewSource changes the password with which the server replicates. The caller holds d.role.
func (d *localServer) renewSource(ctx context.Context, password string) error {
	d.source.Password = password
	if d.PID() == 0 {
		return nil
	}
	return d.Replica.SetCredentials(ctx, d.source)
}

// executed returns the server's GTID set, excluding those errant transactions that changed no data.
// If an errant transaction has the same GTID as a transaction in the log, replication skips the
// log's transaction. The method then notifies the control loop, and returns an error.
func (d *localServer) executed(ctx context.Context) (*gtid.Set, error) {
	set, err := d.ExecutedSet(ctx)
	if err != nil || d.errant == nil {
		return set, err
	}
	if err := d.checkReuse(ctx, set); errors.Is(err, errant.ErrReused) { // after any other error, the next call checks again
		return nil, err
	}
	if err := d.errant.Without(ctx, set); err != nil {
		return nil, err
	}
	return set, nil
}

// checkReuse notifies the control loop if an errant transaction on the local server has the same
// GTID as a transaction in the log. Replication would skip the log's transaction.
func (d *localServer) checkReuse(ctx context.Context, executed *gtid.Set) error {
	err := d.errant.CheckReuse(ctx, executed)
	if errors.Is(err, errant.ErrReused) {
		d.skipped(err.Error())
	}
	return err
}

// endReuseChecks is called before a promotion. It checks one last time that no errant transaction
// has the same GTID as a transaction in the log. It then ends these checks, because a master's own
// transactions are not errant.
func (d *localServer) endReuseChecks(ctx context.Context) error {
	if d.errant == nil {
		return nil
	}
	executed, err := d.ExecutedSet(ctx)
	if err == nil {
		err = d.checkReuse(ctx, executed)
	}
	if err == nil {
		d.errant.Promoted()
	}
	return err
}

// Observe queries the server's GTID set, read-only mode and replication status. It changes nothing on the
// server, so an error means that the server does not respond.
func (d *localServer) Observe(ctx context.Context) (control.Observation, error) {
	var o control.Observation
	var err error
	if o.Executed, err = d.executed(ctx); err != nil {
		return o, err
	}
	if o.ReadOnly, err = d.ObserveReadOnly(ctx); err != nil {
		return o, err
	}
	st, err := d.Replica.Status(ctx)
	if err != nil {
		return o, err
	}
	o.Lag, o.ReplicaErrno = max(0, st.Lag), st.SQLErrno
	o.LacksKey = d.Keyring.NoteApplier(st.SQLErrno, o.Executed.Count())
	o.Retrying = d.retries != nil && d.retries(o.Executed, st.SQLErrno, st.SQLError)
	switch broken := st.Err(); {
	case !st.Configured:
		o.Replica = decide.ReplicaOff
	case broken != nil && !d.needsEvicted(o): // that error has a remedy, and is no sign of different data
		o.Replica, o.ReplicaError = decide.ReplicaBroken, broken.Error()
	default:
		o.Replica = decide.ReplicaRunning
		select {
		case d.observed <- control.Observation{Executed: o.Executed.Clone(), ReplicaErrno: o.ReplicaErrno}:
		default:
		}
	}
	return o, nil
}

func (d *localServer) WaitExecuted(ctx context.Context, set *gtid.Set) error {
	if set.Empty() {
		return nil
	}
	return d.Replica.WaitForExecutedKillingClients(ctx, set.String())
}
