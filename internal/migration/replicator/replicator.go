package replicator

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/cluster/verify/consistency"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/tabledef"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

const (
	checkInterval      = 100 * time.Millisecond // how often this node checks whether it must read from the source
	sourcePollInterval = 5 * time.Second        // how often the source's executed GTID set is queried
	markInterval       = 10 * time.Second       // how often the position of a source without GTIDs is recorded in the log
	retryDelay         = time.Second            // delay before reconnecting
	// permanentErrorDelay is the delay before the next attempt to replicate, after an error that
	// only an operator can resolve. It applies once all addresses of the source have been tried.
	permanentErrorDelay = 30 * time.Second
	pollInterval        = 5 * time.Millisecond // polling interval while clients may be waiting
	// The status lists at most maxSkipped statements that were not applied, each truncated to
	// maxSkippedText bytes.
	maxSkipped, maxSkippedText = 20, 2 << 10
)

// Options configure a Replicator.
type Options struct {
	Self    paxos.NodeID
	Dir     string    // directory for the temporary files of large transactions
	UUID    gtid.UUID // the UUID with which the cluster registers as a replica
	Log     Proposer  // accepts values for the replicated log; see package flowcontrol
	Journal *journal.Journal
	Peers   *peers.Peers
	Secret  *identity.Secret
	// Server is this node's mysqld. Its rows are compared with the source's rows.
	Server consistency.Database
	// Tables reads table definitions from the same server.
	Tables tabledef.Replica
	// Audit returns the interval and rate of row comparisons.
	Audit func() config.Audit
	// RequiresTLS reports whether this node refuses clients without TLS.
	RequiresTLS func() bool
	// Leads returns the epoch (term) in which this node is the leader and may propose the source's
	// transactions. It returns false if the node is not the leader, or if it is the master and
	// accepts client writes.
	Leads func() (uint64, bool)
	// Transfer transfers leadership to another member.
	Transfer func(to paxos.NodeID) error
	// Behind returns the number of transactions that this node's server has not yet applied.
	Behind func() uint64
	// Lag returns the replication lag of this node's server behind the log.
	Lag func() time.Duration
	// Expedite waits until this node's server has applied a GTID set, and closes the sessions that
	// block the applier.
	Expedite func(ctx context.Context, set *gtid.Set) error
	// Replicates reports whether this node's server is running and applies the log.
	Replicates func() bool
	// KeepsData reports whether this node has a MySQL server and will keep that server's data. It
	// returns false if the data is about to be replaced.
	KeepsData func() bool
	// MarkUnverified durably marks this node's data as unverified, so that it is compared with another member's.
	MarkUnverified func() error
	// Members returns the members of the cluster.
	Members func() []paxos.Member
	// WhyNotPromotable returns why this node could not become the master, or "".
	WhyNotPromotable func() string
	// Change changes the replicated settings. It succeeds only on the leader.
	Change journal.ChangeFunc
	// IsOwnAddr reports whether an address is a client port of a member of this cluster.
	IsOwnAddr func(addr string) bool
	// Cluster returns the ID of this cluster.
	Cluster func() string
	// Inherited reports whether this cluster is a fork, and its original has made the change at a log position.
	Inherited func(paxos.Instance) bool
	Record    func(events.Event)
	Logger    *slog.Logger
}

// Replicator replicates from a server outside the cluster. It is active only while an import is
// recorded in the log and this node is the leader. It is safe for concurrent use.
type Replicator struct {
	*node
	progress
	account    sourceAccount
	anchor     newestAnchor
	comparison comparison
	applier    applier
	mirror     mirror
	cutover    cutover
	reporter   reporter
	clients    Clients
}

// New returns a Replicator, and registers its RPC handlers.
func New(o Options) *Replicator {
	n := &node{o}
	f := &Replicator{node: n}
	f.account.o = &n.o
	f.clients.source = f.currentLogin
	f.reporter.node, f.reporter.account.o = n, &n.o
	f.applier = applier{node: n, writer: writer{to: o.Log}}
	f.mirror = mirror{node: n, account: &f.account, applier: &f.applier}
	f.cutover = cutover{node: n, account: &f.account, comparison: &f.comparison, mirror: &f.mirror, progress: &f.progress, status: f.Status,
		verifyAnchor: f.verifyAnchor, checkNothingFollows: f.checkNothingFollows}
	f.register()
	return f
}

// ImportState reports whether the cluster replicates from an external server or is cutting over from
// it, according to this node's journal.
func ImportState(j *journal.Journal) decide.ImportState {
	s, _ := j.Settings()
	st, ok := ReadState(s)
	switch {
	case !ok:
		return decide.ImportNone
	case st.Finishing:
		return decide.ImportCutover
	}
	return decide.ImportReplicating
}

// Run replicates until ctx is canceled.
func (f *Replicator) Run(ctx context.Context) {
	defer f.clients.close()
	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() { f.applier.watchFailures(ctx) })
	watching.Go(func() { f.reporter.run(ctx) })
	watching.Go(func() { f.watchAbsence(ctx) })
	for ctx.Err() == nil {
		s, changed := f.o.Journal.Settings()
		st, ok := ReadState(s)
		epoch, leads := f.o.Leads()
		wait := checkInterval
		switch {
		case !ok:
			f.setIdle(false)
			if f.mirror.settleEvents(ctx) {
				break
			}
			select {
			case <-changed:
			case <-ctx.Done():
			}
			continue
		case !leads:
			f.setIdle(true)
		default:
			f.account.reseal(ctx, st)
			wait = f.leaderStep(ctx, st, epoch)
		}
		_ = retry.Sleep(ctx, wait)
	}
}

// leaderStep performs the leader's next step of the import, and returns how long to wait before the
// step after that.
func (f *Replicator) leaderStep(ctx context.Context, st State, epoch uint64) time.Duration {
	var err error
	switch p := f.paused(); {
	case st.From == 0:
		err = f.update(ctx, func(st *State) bool {
			st.From, st.Own = f.o.Journal.Through(), newUUID().String()
			return true
		})
	case st.Aborting:
		err = f.abort(ctx, st)
	case st.Release:
		err = f.cutover.release(ctx, st)
	case f.applier.failure.persists(): // wait until the failing transaction is voided; see applier.resolve
		f.cutover.checkDeadline(ctx, st, errNotApplied)
	case p != nil && st.Finishing:
		f.cutover.finishPaused(ctx, st, epoch, p)
	case p != nil:
		f.setIdle(true)
	default:
		return f.replicate(ctx, st, epoch)
	}
	if err != nil && ctx.Err() == nil {
		f.setError(err)
		f.o.Logger.Warn("import step failed", telemetry.KeyAddr, st.Addr(), telemetry.KeyError, err)
		f.transferIfUnreachable(ctx)
		return retryDelay
	}
	return checkInterval / 4
}

// replicate reads from the source until the stream ends, handles the error, and returns the delay
// before the next step.
func (f *Replicator) replicate(ctx context.Context, st State, epoch uint64) time.Duration {
	err := f.read(ctx, st, epoch)
	if refused := (*pauseError)(nil); errors.As(err, &refused) && !errors.Is(err, errStateChanged) {
		err = f.pause(ctx, refused.FollowPause, nil)
	}
	if err == nil || errors.Is(err, errStateChanged) || ctx.Err() != nil {
		return checkInterval / 4
	}
	wait := retryDelay
	if tried := f.account.addrOffset.Add(1); isPermanent(err) && int(tried)%len(st.Addrs()) == 0 { // all addresses have been tried
		wait = permanentErrorDelay
	}
	f.setError(err)
	f.o.Logger.Warn("replication from the source has stopped", telemetry.KeyAddr, st.Addr(), telemetry.KeyError, err, telemetry.KeyWait, wait)
	if now, ok := f.state(); ok && now.Finishing {
		f.cutover.finishWithoutSource(ctx, now, epoch, err)
	}
	if !isPermanent(err) {
		f.transferIfUnreachable(ctx)
	}
	return wait
}

// isPermanent reports whether a new connection would fail with the same error.
func isPermanent(err error) bool {
	return errors.Is(err, ErrUnusableBinlog) || errors.Is(err, ErrPurged) || errors.Is(err, errDiverged) || errors.Is(err, errLogReset)
}

// errStateChanged means that this node must stop reading, or restart from a different source or
// position.
var errStateChanged = errors.New("the state of the import has changed")

// read connects to the source and proposes its transactions until the connection ends or this node
// must stop.
func (f *Replicator) read(nodeCtx context.Context, st State, epoch uint64) error {
	ctx, cancel := context.WithCancelCause(nodeCtx)
	defer cancel(nil)
	if err := f.pinSource(ctx, st); err != nil {
		return err
	}
	creds, err := f.account.login(st)
	if err != nil {
		return err
	}
	r, src, err := f.open(ctx, st, creds, epoch, cancel)
	if err != nil {
		return err
	}
	defer src.close()
	f.o.Logger.Info("replicating from the source", telemetry.KeyAddr, st.Addr())
	f.cutover.stream.Store(r)
	f.setConnected()
	done := make(chan error, 1)
	streamCtx, ended := context.WithCancelCause(ctx)
	r.ended = streamCtx
	var running sync.WaitGroup
	running.Go(func() {
		err := r.run(ctx)
		ended(err)
		done <- err
	})
	stopComparing, stopMirror := startComparer(ctx, f, st, r, creds), f.mirror.start(ctx, creds)
	stopBackground := func() { stopMirror(); stopComparing() }
	err = f.watch(ctx, st, r, src, done, stopBackground)
	_ = r.conn.Close()
	cancel(err)
	running.Wait()
	f.recordPosition(r)
	f.anchor.advance(st, r.reachedAnchor())
	stopBackground()
	// The outcome of all proposals must be known before reading resumes, or transactions could be
	// proposed twice.
	if drainErr := r.feed.awaitDrained(nodeCtx); drainErr != nil {
		return errors.Join(err, drainErr)
	}
	_, _, at := r.feed.progress()
	return errors.Join(err, f.o.Journal.WaitThrough(nodeCtx, at))
}

// open connects to the source and requests all transactions that the log lacks.
func (f *Replicator) open(ctx context.Context, st State, creds login, epoch uint64, fail context.CancelCauseFunc) (*stream, *source, error) {
	src, err := openSource(creds)
	if err != nil {
		return nil, nil, err
	}
	to := f.applier.writer.newFeed(epoch, f.o.Self, fail) // create the feed first, so that the feed is interrupted if any transaction is voided from now on
	var r *stream
	if err = f.verifyAnchor(ctx, st, src); err == nil {
		err = f.checkContinuity(ctx, st, creds, src)
	}
	var info sourceInfo
	if err == nil {
		info, err = src.info(ctx)
	}
	if err == nil {
		f.setSourceInfo(info)
		r, err = f.dump(ctx, st, creds, info)
	}
	if err != nil {
		src.close()
		return nil, nil, err
	}
	f.cutover.altered.beginEpoch(epoch)
	f.cutover.track(ctx, st, r)
	r.feed = to
	r.skipped = f.skipped
	r.events.dir = f.o.Dir
	r.events.filter, r.events.protected = st.Filter, st.Protected
	r.events.foreignKeys = func() (foreignKeys, error) { return f.foreignKeysAfter(r.ended, r) }
	r.events.parents = parentTables{ctx: ctx, replica: f.o.Tables, awaited: r.history.executed.String()}
	return r, src, nil
}

// dump requests the source's binary log, starting after the last transaction in the cluster's log.
func (f *Replicator) dump(ctx context.Context, st State, creds login, a sourceInfo) (*stream, error) {
	if st.byPosition() && a.uuid != st.UUID {
		return nil, fmt.Errorf("%w: another server (%s) with other binary log files is now at %s", ErrUnusableBinlog, a.uuid, st.Addr())
	}
	now, _ := f.o.Journal.Settings()
	r, at := &stream{server: a.uuid, fresh: true, history: historyOf(f.o.Journal), voidedAt: journal.VoidKey.ChangedAt(now)}, dumpStart{}
	r.decision = decisionKey.Get(now)
	var err error
	if st.byPosition() {
		m := st.mark(now)
		if r.assignedUUID, err = gtid.ParseUUID(st.Numbers); err != nil {
			return nil, fmt.Errorf("resume replication: %w", err)
		}
		r.number = m.Number
		r.file = m.File
		r.pos = m.Position
		at = dumpStart{file: m.File, position: m.Position}
	} else {
		if at.executed, err = st.initial(); err != nil {
			return nil, fmt.Errorf("resume replication: %w", err)
		}
		at.executed.Union(r.history.inEffect())
	}
	return r, f.request(ctx, r, creds, at)
}

// request connects a stream to the source and requests the binary log.
func (f *Replicator) request(ctx context.Context, r *stream, creds login, at dumpStart) error {
	c, err := dial(ctx, creds)
	if err != nil {
		return err
	}
	r.conn = &conn{Conn: c.NetConn(), br: c.Reader()}
	r.events.p.br = r.conn.br
	if err := startDump(c, at, f.o.UUID); err != nil {
		_ = r.conn.Close()
		return fmt.Errorf("request the binary log: %w", err)
	}
	return nil
}

// watch supervises a binary log stream until the stream ends or the state of the import changes.
// Meanwhile it periodically records the progress and polls the source. When a cut-over is
// requested, watch calls the given function to stop the background comparison of rows and the
// reconciliation of accounts and events. It then performs the cut-over.
func (f *Replicator) watch(ctx context.Context, st State, r *stream, src *source, done <-chan error, endComparing func()) error {
	asked := time.Now()
	marked := time.Now()
	answered := time.Now()
	var unmarked pendingMark
	var verified binlogPos
	tick := time.NewTicker(checkInterval)
	defer tick.Stop()
	for {
		select {
		case err := <-done:
			return err
		case <-tick.C:
		}
		now, ok := f.state()
		if epoch, leads := f.o.Leads(); !ok || !leads || epoch != r.feed.epoch || !now.sameSource(st) || now.security() != st.security() ||
			now.Aborting || now.Release || f.paused() != nil || f.voidedAt() != r.voidedAt {
			return errStateChanged
		}
		f.recordPosition(r)
		f.anchor.advance(st, r.reachedAnchor())
		f.account.reseal(ctx, now)
		if r.readsCluster() && !now.Primary { // an earlier release has started the import
			if err := f.update(ctx, func(st *State) bool { st.Primary = true; return true }); err != nil {
				return err
			}
			now.Primary = true
		}
		switch {
		case now.Finishing:
			endComparing() // stop the comparison, because it can hold transactions back
			return f.cutover.takeOver(ctx, now, r, src, done)
		case time.Since(asked) >= sourcePollInterval:
			asked = time.Now()
			end, err := f.pollSource(ctx, src)
			if err == nil {
				err = f.verifyIfStalled(ctx, st, r, src, end, &verified)
			}
			if errors.Is(err, errLogReset) {
				return err
			} else if err == nil || (len(st.Others) == 0 && !isUnreachable(err)) {
				answered = asked
			} else if asked.Sub(answered) > readTimeout { // reconnect, because a partitioned member of a source cluster gets no new transactions
				return fmt.Errorf("the source no longer reports its position: %w", err)
			}
		case time.Since(marked) >= markInterval, f.markInOlderFile(st, r):
			if err := f.mark(ctx, r, &unmarked); err != nil {
				f.o.Logger.Debug("source position not recorded", telemetry.KeyError, err)
			}
			marked = time.Now()
		}
	}
}

// pendingMark is a checkpoint (Mark) that is not recorded in the log yet. It can be recorded only
// after this node's server has applied all transactions before it. A transaction that fails to
// apply must be read from the source again. That would be impossible once a later checkpoint is
// recorded, because reading never resumes before a recorded checkpoint.
type pendingMark struct {
	Mark
	log *gtid.Set // the GTIDs that the server must apply first; nil if no checkpoint is pending
}

// markInOlderFile reports whether the stream has moved on to a newer binary log file since the last
// checkpoint (Mark) was recorded. A new checkpoint is then urgent. Without it, a new leader would
// resume in the older file, which the source may purge as soon as the file has been read.
func (f *Replicator) markInOlderFile(st State, r *stream) bool {
	now, _ := f.o.Journal.Settings()
	end, _ := r.checkpoint()
	return st.byPosition() && end.file != "" && end.file != st.mark(now).File
}

// mark records a checkpoint (Mark) in the replicated settings, from which a new leader can resume
// reading. This is needed only for a source that has no GTIDs.
func (f *Replicator) mark(ctx context.Context, r *stream, m *pendingMark) error {
	end, at := r.checkpoint()
	if r.assignedUUID.IsZero() || end.file == "" || end.position > 1<<32-1 {
		return nil
	}
	if m.log == nil {
		if err := f.o.Journal.Confirm(ctx, r.feed.epoch, at); err != nil {
			return err
		}
		*m = pendingMark{Mark{Numbers: r.assignedUUID.String(), Number: end.number, File: end.file, Position: end.position}, f.o.Journal.Executed()}
	}
	if have, err := f.o.Server.Executed(ctx); err != nil || !have.ContainsSet(m.log) {
		return err
	}
	m.log = nil
	_, err := f.o.Change(ctx, func(now *journal.Settings) (entry.Change, error) {
		if markKey.Get(now) == m.Mark || journal.VoidKey.ChangedAt(now) != r.voidedAt {
			return entry.Change{}, nil
		}
		return markKey.Change(systemAuthor, m.Mark)
	})
	return err
}
