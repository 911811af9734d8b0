// Package retention trims entries that are no longer needed from the log. When the log grows large,
// it reports what prevents trimming.
package retention

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/failover/control"
	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/cluster/members/rebuild"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/consensus/host"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/wal"
)

// Intervals and timeouts of log retention.
const (
	retainEvery = 2 * time.Second
	// urgentEvery replaces retainEvery and flushEvery while the volume is about to fill up.
	urgentEvery = 250 * time.Millisecond
	// measureEvery is how often the size of the data is read.
	measureEvery = time.Minute
	// flushEvery is how often InnoDB's redo log is flushed to disk. After a flush, the local server
	// no longer needs the replicated log for the transactions that it has applied.
	flushEvery   = 5 * time.Second
	flushTimeout = 30 * time.Second
	// stalledAfter is how long a rebuild may go without progress and still hold back a forced trim.
	// It allows for steps that report none, such as crash recovery or a long ALTER TABLE.
	stalledAfter = 30 * time.Minute
)

// Retention determines which part of the log is still needed, and trims the rest.
//
// Normally, an entry is trimmed once its transactions are durable in the mysqld of every member. A
// transaction counts as durable once the server has flushed its redo log after executing it.
// Entries are kept longer if log.keep or log.keep_for applies (see budget), or if a registered
// binary log reader or a backup needs them.
//
// If the log exceeds log.limit, an entry is trimmed as soon as its transactions are durable on a
// majority of the voters. Members whose data is not verified yet do not count toward that majority.
// Even then, entries that the local server or a clone in progress needs are retained.
type Retention struct {
	o Options

	durable    atomic.Uint64 // the position through which the local server's data is durable
	flushed    time.Time
	flushedSet *gtid.Set // the server's GTID set at the last flush
	stored     *journal.Snapshot
	holders    atomic.Pointer[holders]
	full       atomic.Bool // the log is near its limit and cannot be trimmed
	extent     atomic.Pointer[extent]
	rebuilds   map[paxos.NodeID]rebuildWatch // by member; used only by Run

	space     space
	exhausted atomic.Bool                    // the log cannot be purged and is about to fill its volume
	lacking   atomic.Pointer[[]paxos.NodeID] // members whose lack of space blocks writes; see lackingSpace

	ages     *journal.Ages
	arrivals arrivals
	dataSize int64
	measured time.Time // when dataSize was read
}

// extent holds the log's effective size limit in bytes, and the commit time of its oldest
// transaction.
type extent struct {
	limit int64
	since time.Time
}

// Options configures a Retention.
type Options struct {
	Self    paxos.NodeID
	Dir     string // directory of the log
	Group   *host.Group
	Journal *journal.Journal
	Server  *mysqld.Server
	WAL     *wal.Log
	Bases   rebuild.BaseStore
	Peers   *peers.Table
	Loop    *control.Control
	Limits  func() config.Log     // returns the current limits
	Saved   func() paxos.Instance // returns the log position through which the cluster's events have been saved outside the log
	// Now returns the cluster's time, and whether a majority agrees on it; see peers.Peers.Now.
	Now func() (time.Time, bool)
	// Archived returns the position through which the log is backed up. Later entries are retained,
	// up to log.limit.
	Archived func() paxos.Instance
	// Readers returns, for each registered binary log reader, the last log position that may be
	// trimmed without harming that reader. That position lies margin bytes before the reader's own
	// position. Later entries are retained, up to log.limit.
	Readers func(margin uint64) map[string]paxos.Instance
	Logger  *slog.Logger
}

// New returns the Retention that trims a node's log.
func New(o Options) *Retention { return &Retention{o: o, ages: journal.NewAges(o.Journal)} }

// Extent returns the effective limit in bytes, and the commit time of the oldest retained
// transaction. Each is zero while it is unknown.
func (r *Retention) Extent() (limit int64, since time.Time) {
	if e := r.extent.Load(); e != nil {
		return e.limit, e.since
	}
	return 0, time.Time{}
}

// Held returns the log position through which the local server's data is durable.
func (r *Retention) Held() paxos.Instance { return paxos.Instance(r.durable.Load()) }

// Forget resets the position that Held returns to zero. Call it after the server's data has been
// replaced, because that position describes the previous data.
func (r *Retention) Forget() { r.durable.Store(0) }

// holders lists the members and readers that prevent trimming.
type holders struct {
	members []paxos.NodeID
	readers []string
}

// HeldBy returns the members that prevent trimming.
func (r *Retention) HeldBy() []paxos.NodeID {
	if h := r.holders.Load(); h != nil {
		return h.members
	}
	return nil
}

// HeldByReaders returns the binary log readers that prevent trimming.
func (r *Retention) HeldByReaders() []string {
	if h := r.holders.Load(); h != nil {
		return h.readers
	}
	return nil
}

// Run trims the log until ctx ends.
func (r *Retention) Run(ctx context.Context) {
	for wait := retainEvery; retry.Sleep(ctx, wait) == nil; {
		if r.o.Group.Leader().Members.Blank() {
			continue
		}
		u := r.measure()
		b, flushAfter := budgetFor(r.o.Limits(), u), flushEvery
		wait = retainEvery
		if b.urgent {
			wait, flushAfter = urgentEvery, urgentEvery
		}
		r.updateDurable(ctx, flushAfter)
		r.trim(u, b)
		r.purgeBinlogs(ctx, b)
		r.storeSnapshot()
	}
}

// measure returns the current space usage. It reads the volume's size on every call, so that a
// resize takes effect immediately.
func (r *Retention) measure() usage {
	u := usage{log: r.o.WAL.Size(), values: int64(r.ages.Bytes())}
	u.size, u.free = datadir.Volume(r.o.Dir)
	if u.log > int64(r.o.Limits().Keep) && time.Since(r.measured) > measureEvery {
		if size, err := r.o.Server.Data.Size(); err == nil {
			r.dataSize, r.measured = size, time.Now()
		}
	}
	u.clone = r.dataSize
	if r.sharesVolume() {
		u.data = r.dataSize
	}
	return u
}

// sharesVolume reports whether the log is on the volume of mysqld's files.
func (r *Retention) sharesVolume() bool { return datadir.SameVolume(r.o.Dir, r.o.Bases.Dir) }

// expired returns the last log position that the setting log.keep_for allows to be trimmed.
// Normally, that is the last entry that is older than log.keep_for. However, log.keep_for protects
// at most the newest b.history bytes, so a younger entry can expire too.
func (r *Retention) expired(b budget) paxos.Instance {
	chosen, period := r.o.Group.Chosen(), r.o.Limits().Period()
	if period == 0 {
		return chosen
	}
	arrived := r.arrivals.oldEnough(time.Now(), chosen, period)
	if r.ages.Bytes() <= uint64(b.keep) {
		return 0
	}
	through := min(arrived, r.committedBefore(period))
	if excess, ok := r.o.Journal.TrimPoint(chosen, uint64(b.history)); ok {
		through = max(through, excess.Next-1)
	}
	return through
}

// committedBefore returns the last log position whose commit time is older than the period. It
// returns 0 unless a majority agrees on the time.
func (r *Retention) committedBefore(period time.Duration) paxos.Instance {
	now, agreed := r.o.Now()
	if !agreed {
		return 0
	}
	through, err := r.ages.Before(now.Add(-period))
	if err != nil {
		r.o.Logger.Debug("age of the log not determined", telemetry.KeyError, err)
	}
	return through
}

func (r *Retention) publishExtent(b budget) {
	since, _ := r.ages.Oldest() // the time is unknown if the log cannot be read; package host reports that error
	r.extent.Store(&extent{b.limit, since})
}

// purgeBinlogs limits the total size of the master's own binary logs, because mysqld expires them
// only by age. Purging a closed binary log is safe. All of its transactions have been acknowledged,
// so they are in the replicated log, and nothing reads the file again.
func (r *Retention) purgeBinlogs(ctx context.Context, b budget) {
	size := b.limit / 4
	if volume, free := datadir.Volume(r.o.Bases.Dir); volume > 0 && !r.sharesVolume() {
		size = min(size, free/4) // the log's budget says nothing about the volume of the binary logs
	}
	if s := r.o.Loop.Last(); s == nil || !s.Serves() || r.o.WAL.Size() <= min(size, b.keep) {
		return
	}
	if err := r.o.Server.Binlog.Purge(ctx, size); err != nil {
		r.o.Logger.Debug("binary logs not purged", telemetry.KeyError, err)
	}
}

// storeSnapshot saves the state that the journal has derived from the log. At its next start, the
// node then reads only the log entries after the snapshot. It would miss any cluster events in the
// earlier entries, so storeSnapshot saves nothing until those events have been copied to the events
// file.
func (r *Retention) storeSnapshot() {
	s := r.o.Journal.Snapshots.ToStore()
	if s == r.stored || s.Next()-1 > r.o.Saved() {
		return
	}
	r.stored = s
	if err := r.o.Bases.WriteSnapshot(s); err != nil {
		r.o.Logger.Warn("the next start will read more of the log", telemetry.KeyError, err)
	}
}

// updateDurable flushes InnoDB's redo log and syncs the replicated log. It then records the
// position in the replicated log through which this node's data would survive a crash.
func (r *Retention) updateDurable(ctx context.Context, flushAfter time.Duration) {
	s := r.o.Loop.Last()
	if s == nil || time.Since(r.flushed) < flushAfter {
		return
	}
	held := r.o.Group.Chosen()
	if s.View.Role != paxos.Witness {
		if s.View.Engine.State != decide.EngineRunning || s.View.Rebuild.Need != decide.NeedNothing || s.View.Rebuild.Ready {
			return
		}
		set := s.Seen.Executed
		if set == nil || (r.flushedSet != nil && r.flushedSet.Equal(set) && r.o.Journal.TrimmableThrough(set) <= paxos.Instance(r.durable.Load())) {
			return
		}
		ctx, cancel := context.WithTimeout(ctx, flushTimeout)
		defer cancel()
		set, err := r.o.Server.Flush(ctx)
		if err != nil {
			r.o.Logger.Debug("engine not flushed", telemetry.KeyError, err)
			return
		}
		r.flushedSet, held = set, r.o.Journal.TrimmableThrough(set)
	}
	r.flushed = time.Now()
	if _, err := r.o.WAL.Sync(); err != nil { // sync the log, because the record that marks this position as chosen may not be durable yet
		return
	}
	r.durable.Store(uint64(held))
}

// trim removes the entries that are no longer needed.
func (r *Retention) trim(u usage, b budget) {
	defer r.publishExtent(b)
	hs := r.memberPositions()
	size := r.o.WAL.Size()
	limit := b.limit
	keep := uint64(b.keep)
	expired := r.expired(b)
	readers := r.o.Readers(keep)
	through := min(trimPosition(hs, r.o.Archived(), readers, size > limit), r.o.Saved(), expired)
	base, ok := r.o.Journal.TrimPoint(through, keep)
	most, more := r.o.Journal.TrimPoint(expired, keep)
	r.holders.Store(heldBy(hs, readers, most.Next))
	r.full.Store(shouldWarn(r.full.Load(), size, limit, more, ok))
	r.space.note(time.Now(), u, limit, more, ok)
	r.publishSpace(hs)
	if !ok {
		return
	}
	if err := r.o.Bases.Write(base); err != nil {
		r.o.Logger.Error("log not trimmed", telemetry.KeyError, err)
		return
	}
	r.o.WAL.TrimBelow(r.o.Bases.Group, uint64(base.Next))
	if _, err := r.o.WAL.Sync(); err != nil {
		return // package host reports the sync error
	}
	r.o.Journal.Forget(base.Next)
	r.o.Logger.Info("log trimmed", telemetry.KeyInstance, uint64(base.Next), telemetry.KeyBytes, r.o.WAL.Size())
}

// trimPosition returns the last position that no member, backup or reader needs. A log that exceeds
// its limit is not retained for backups and readers.
func trimPosition(hs []memberPosition, archived paxos.Instance, readers map[string]paxos.Instance, exceedsLimit bool) paxos.Instance {
	if exceedsLimit {
		return max(lowest(hs), forcedTrimPosition(hs))
	}
	through := min(lowest(hs), archived)
	for _, needs := range readers {
		through = min(through, needs)
	}
	return through
}

// shouldWarn reports whether to warn that the log is near its size limit and cannot be trimmed. Its
// boolean parameters are:
//   - was: the warning is already active.
//   - more: log.keep and log.keep_for allow some entries to be trimmed.
//   - now: some of those entries can be trimmed now, because nothing needs them.
//
// The warning starts when the log exceeds three quarters of its limit, and members or readers still
// need all of those entries. A small trim does not end the warning. The warning ends when the log
// is back within three quarters of its limit, or when the two settings allow no further trimming.
func shouldWarn(was bool, size, limit int64, more, now bool) bool {
	return more && size > limit/4*3 && (was || !now)
}

// memberPosition is the position through which one member no longer needs the log.
type memberPosition struct {
	id      paxos.NodeID
	self    bool
	engine  bool // the member votes and has a mysqld
	witness bool // the member votes and has no mysqld
	copying bool // the member is alive and is receiving a clone or catching up after one, so it needs the later entries
	// unverified is set while the member is being rebuilt or its data is being verified. Its data
	// then does not count as a reliable copy.
	unverified bool
	held       paxos.Instance

	alive, exhausted bool // whether the member is up, and whether it is out of disk space; see the type space
}

func (r *Retention) memberPositions() []memberPosition {
	now := time.Now()
	var hs []memberPosition
	rebuilds := map[paxos.NodeID]rebuildWatch{}
	for _, m := range r.o.Group.Leader().Members.List {
		h := memberPosition{id: m.ID, engine: m.Role == paxos.Voter, witness: m.Role == paxos.Witness, self: m.ID == r.o.Self}
		if h.self {
			h.held, h.alive = paxos.Instance(r.durable.Load()), true
			s := r.o.Loop.Last()
			h.unverified = s == nil || s.Unverified
		} else if an, age, ok := r.o.Peers.Get(m.ID, now); ok {
			w := r.rebuilds[m.ID]
			h.setAnnounced(&an, age, &w, now)
			rebuilds[m.ID] = w
		}
		hs = append(hs, h)
	}
	r.rebuilds = rebuilds
	return hs
}

// setAnnounced fills in the state of another member from its latest announcement.
//
// A member announces no rebuild progress after its agent has restarted, although its clone may still
// be unverified. Such a member holds back a forced trim only while it is replicating. Otherwise a
// server that never starts again would make the log grow without limit. For the same reason, no
// member holds it back after stalledAfter without progress, which w tracks between calls.
func (h *memberPosition) setAnnounced(an *peers.Announcement, age time.Duration, w *rebuildWatch, now time.Time) {
	rebuilding := an.Member.Rebuild != nil
	h.held = an.Member.Log.Durable
	h.alive, h.exhausted = age < peers.AliveFor, reportsExhaustion(an.Member)
	h.unverified = rebuilding || an.Unverified || an.Member.State == api.StateVerifying
	if !h.unverified {
		*w = rebuildWatch{}
		return
	}
	progressing := w.progresses(an, now)
	h.copying = h.alive && progressing && (rebuilding || (an.Unverified && an.CatchingUp && !an.Member.EngineStalled()))
}

// rebuildWatch tracks the progress of another member's rebuild.
type rebuildWatch struct {
	position paxos.Instance // the highest position so far; the announced one falls whenever the server restarts
	bytes    int64
	rows     uint64
	changed  time.Time
}

// progresses records an announcement, and reports whether the member has applied, cloned or
// verified anything within stalledAfter.
func (w *rebuildWatch) progresses(an *peers.Announcement, now time.Time) bool {
	next := *w
	next.position = max(w.position, an.Member.Log.Applied, an.Member.Log.Durable)
	if p := an.Member.Rebuild; p != nil {
		next.bytes, next.rows = p.Bytes, p.Rows
	}
	if next != *w || w.changed.IsZero() {
		*w = next
		w.changed = now
	}
	return now.Sub(w.changed) < stalledAfter
}

func lowest(hs []memberPosition) paxos.Instance {
	if len(hs) == 0 {
		return 0
	}
	return slices.MinFunc(hs, func(x, y memberPosition) int { return cmp.Compare(x.held, y.held) }).held
}

// forcedTrimPosition returns how far the log may be trimmed when it exceeds its size limit, even
// though some members still need the entries. A majority of all voters must have the trimmed
// transactions durably in their mysqld. Otherwise the failure of one disk could lose acknowledged
// transactions.
func forcedTrimPosition(hs []memberPosition) paxos.Instance {
	var engines []paxos.Instance
	bound := paxos.Instance(1<<63 - 1)
	votes := 0
	for _, h := range hs {
		if h.engine && !h.unverified {
			engines = append(engines, h.held)
		}
		if h.engine || h.witness {
			votes++
		}
		if h.self || h.copying {
			bound = min(bound, h.held)
		}
	}
	need := votes/2 + 1
	if len(engines) < need {
		return 0
	}
	slices.SortFunc(engines, func(x, y paxos.Instance) int { return cmp.Compare(y, x) })
	return min(bound, engines[need-1])
}

// heldBy returns the members and readers that prevent trimming. The last parameter is the position
// to which the log could be trimmed if no member or reader needed the entries.
func heldBy(hs []memberPosition, readers map[string]paxos.Instance, most paxos.Instance) *holders {
	var by holders
	for _, h := range hs {
		if h.held+1 < most {
			by.members = append(by.members, h.id)
		}
	}
	for name, needs := range readers {
		if needs+1 < most {
			by.readers = append(by.readers, name)
		}
	}
	slices.Sort(by.readers)
	return &by
}

// logLargeProblem returns the problem to report when the log is near its limit and cannot be trimmed.
func (r *Retention) logLargeProblem(l api.Log) api.Problem {
	p := api.Problem{Name: problem.LogLarge, Reason: fmt.Sprintf("the log size is %v, and its limit is %v", config.Size(l.Bytes), config.Size(l.Limit>>20<<20))}
	if len(l.RetainedFor) > 0 || len(l.RetainedForReaders) == 0 {
		p.Reason += fmt.Sprintf("; it is needed by members %v", l.RetainedFor)
		p.Hint = "start or remove these members; at the limit the log is trimmed anyway once a majority has the data, and they are rebuilt by cloning"
	}
	if len(l.RetainedForReaders) > 0 {
		p.Reason += "; it is retained for the readers " + strings.Join(l.RetainedForReaders, ", ")
		p.Hint = strings.TrimPrefix(p.Hint+". Start these readers, or remove one with 'phxsql reader forget NAME'; "+
			"at the limit the log is trimmed anyway, and they must take a new snapshot", ". ")
	}
	if at := r.o.Journal.Undecided(); at != 0 {
		p.Reason += fmt.Sprintf("; an XA transaction prepared at position %d is not yet committed or rolled back", at)
		p.Hint = "XA RECOVER on the master lists prepared transactions: end them with XA COMMIT or XA ROLLBACK. Or: " + p.Hint
	}
	return p
}
