// Package retention trims the entries that are no longer needed from the log, and reports what
// retains it when it grows large.
package retention

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/control"
	"github.com/phxsql/phxsql/internal/cluster/decide"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/cluster/rebuild"
	"github.com/phxsql/phxsql/internal/consensus/host"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/wal"
)

// The rhythm of the retention of the log.
const (
	retainEvery = 2 * time.Second
	// urgentEvery replaces both periods while the volume is about to fill up.
	urgentEvery = 250 * time.Millisecond
	// measureEvery is how often the size of the data is read.
	measureEvery = time.Minute
	// flushEvery is how often the engine's own log is forced to the disk, so that
	// what it has executed is not needed from the log any more.
	flushEvery = 5 * time.Second
	flushLimit = 30 * time.Second
)

// Retention knows what of the log is still needed. The log is trimmed to what the
// engines of all members have on their disks, less log.keep and log.keep_for; see budget. What an engine shows as
// executed is not yet on its disk: only what it had executed before its last forced
// flush counts. Readers that the log is kept for and backups hold it back as well. Above log.limit it is trimmed to what the engines of a majority, with
// data that are proved, have on their disks; but never beyond what the own engine lacks, nor a copy under way.
type Retention struct {
	o Options

	held    atomic.Uint64 // everything through it is on the disk of the own engine
	flushed time.Time
	dirty   *gtid.Set // what was executed at the last flush
	stored  *journal.Snapshot
	holders atomic.Pointer[holders]
	full    atomic.Bool // the log is near its limit and cannot be trimmed
	extent  atomic.Pointer[extent]

	space     space
	exhausted atomic.Bool                    // of space
	lacking   atomic.Pointer[[]paxos.NodeID] // see lackingSpace

	ages     *journal.Ages
	dataSize int64
	measured time.Time // when dataSize was read
}

// extent is the effective limit of the log in bytes, and the time of its first commit.
type extent struct {
	limit int64
	since time.Time
}

// Options are what a retention needs.
type Options struct {
	Self    paxos.NodeID
	Dir     string // of the log
	Group   *host.Group
	Journal *journal.Journal
	Server  *mysqld.Server
	WAL     *wal.Log
	Bases   rebuild.BaseStore
	Peers   *peers.Table
	Loop    *control.Control
	Limits  func() config.Log     // that hold now
	Saved   func() paxos.Instance // through which everything that the log says for people is kept elsewhere
	// Archived is through where the backups have the log. What they lack is kept, up to log.limit.
	Archived func() paxos.Instance
	// Readers are those of the binary log that it is kept for, up to log.limit, with the instance
	// through which each needs nothing, nor the margin bytes before the place where it is.
	Readers func(margin uint64) map[string]paxos.Instance
	Logger  *slog.Logger
}

// New returns the retention of a node's log.
func New(o Options) *Retention { return &Retention{o: o, ages: journal.NewAges(o.Journal)} }

// Extent returns the effective limit in bytes, and the commit time of the oldest retained
// transaction. Each is zero while it is unknown.
func (r *Retention) Extent() (limit int64, since time.Time) {
	if e := r.extent.Load(); e != nil {
		return e.limit, e.since
	}
	return 0, time.Time{}
}

// Held is the instance through which everything is on the disk of the own engine; Forget says
// that the engine has other data.
func (r *Retention) Held() paxos.Instance { return paxos.Instance(r.held.Load()) }

// Forget is described at Held.
func (r *Retention) Forget() { r.held.Store(0) }

// holders are who holds the log back.
type holders struct {
	members []paxos.NodeID
	readers []string
}

// HeldBy are the members that hold the log back.
func (r *Retention) HeldBy() []paxos.NodeID {
	if h := r.holders.Load(); h != nil {
		return h.members
	}
	return nil
}

// HeldByReaders are the readers of the binary log that hold it back.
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
		if wait = retainEvery; b.urgent {
			wait, flushAfter = urgentEvery, urgentEvery
		}
		r.noteHeld(ctx, flushAfter)
		r.trim(u, b)
		r.purgeBinlogs(ctx, b)
		r.storeSnapshot()
	}
}

// measure reads the volume anew, so a volume that has grown takes effect at once.
func (r *Retention) measure() usage {
	u := usage{log: r.o.WAL.Size(), values: int64(r.ages.Bytes())}
	u.size, u.free = datadir.Volume(r.o.Dir)
	if u.log > int64(r.o.Limits().Keep) && time.Since(r.measured) > measureEvery {
		if size, err := r.o.Server.Data.Size(); err == nil {
			r.dataSize, r.measured = size, time.Now()
		}
	}
	u.data = r.dataSize
	return u
}

// expired returns the instance through which log.keep_for does not retain the log.
func (r *Retention) expired(b budget) paxos.Instance {
	chosen, period := r.o.Group.Chosen(), r.o.Limits().Period()
	if period == 0 {
		return chosen
	}
	if r.ages.Bytes() <= uint64(b.keep) {
		return 0
	}
	through, err := r.ages.Before(time.Now().Add(-period))
	if err != nil {
		r.o.Logger.Debug("age of the log not determined", telemetry.KeyError, err)
	}
	if excess, ok := r.o.Journal.Cut(chosen, uint64(b.history)); ok {
		through = max(through, excess.Next-1)
	}
	return through
}

func (r *Retention) publishExtent(b budget) {
	since, _ := r.ages.Oldest() // unknown if the log cannot be read, which the host reports
	r.extent.Store(&extent{b.limit, since})
}

// purgeBinlogs limits the master's own binary logs, which expire only by age. They repeat the log,
// and nothing reads a closed one: all its transactions have been acknowledged.
func (r *Retention) purgeBinlogs(ctx context.Context, b budget) {
	size := b.limit / 4
	if s := r.o.Loop.Last(); s == nil || !s.Serves() || r.o.WAL.Size() <= min(size, b.keep) {
		return
	}
	if err := r.o.Server.Binlog.Purge(ctx, size); err != nil {
		r.o.Logger.Debug("binary logs not purged", telemetry.KeyError, err)
	}
}

// storeSnapshot lets the next start skip the older part of the log, once the events in it are saved.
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

// noteHeld finds out what is on the disks here.
func (r *Retention) noteHeld(ctx context.Context, flushAfter time.Duration) {
	s := r.o.Loop.Last()
	if s == nil || time.Since(r.flushed) < flushAfter {
		return
	}
	held := r.o.Group.Chosen()
	if s.View.Role != paxos.Witness {
		if s.View.Engine.State != decide.EngineRunning || s.View.Restore.Need != decide.NeedNothing || s.View.Restore.Ready {
			return
		}
		set := s.Seen.Executed
		if set == nil || r.dirty != nil && r.dirty.Equal(set) && r.o.Journal.Held(set) <= paxos.Instance(r.held.Load()) {
			return
		}
		ctx, cancel := context.WithTimeout(ctx, flushLimit)
		defer cancel()
		text, err := r.o.Server.Flush(ctx)
		if err == nil {
			set, err = gtid.ParseSet(text)
		}
		if err != nil {
			r.o.Logger.Debug("engine not flushed", telemetry.KeyError, err)
			return
		}
		r.dirty, held = set, r.o.Journal.Held(set)
	}
	r.flushed = time.Now()
	if _, err := r.o.WAL.Sync(); err != nil { // that it is chosen is not yet durable
		return
	}
	r.held.Store(uint64(held))
}

// trim gives up what nobody needs.
func (r *Retention) trim(u usage, b budget) {
	defer r.publishExtent(b)
	hs := r.holdings()
	size, limit, keep, expired := r.o.WAL.Size(), b.limit, uint64(b.keep), r.expired(b)
	readers := r.o.Readers(keep)
	through := min(lowest(hs), r.o.Archived())
	for _, needs := range readers {
		through = min(through, needs)
	}
	if size > limit {
		through = max(lowest(hs), forced(hs))
	}
	through = min(through, r.o.Saved(), expired)
	base, ok := r.o.Journal.Cut(through, keep)
	most, more := r.o.Journal.Cut(expired, keep)
	r.holders.Store(heldBy(hs, readers, most.Next))
	r.full.Store(alarmed(r.full.Load(), size, limit, more, ok))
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
		return // the host says it
	}
	r.o.Journal.Forget(base.Next)
	r.o.Logger.Info("log trimmed", telemetry.KeyInstance, uint64(base.Next), telemetry.KeyBytes, r.o.WAL.Size())
}

// alarmed reports that a log is so near its limit that somebody should know: more could
// be trimmed, but for members that need it, and nothing can now. It lasts until the log is
// smaller, or nobody keeps it: members that need a little less every time do not end it.
func alarmed(was bool, size, limit int64, more, now bool) bool {
	return more && size > limit/4*3 && (was || !now)
}

// holding is how far one member does without the log.
type holding struct {
	id      paxos.NodeID
	self    bool
	engine  bool // it votes and has an engine
	witness bool // it votes and has none
	copying bool // it is alive and its data are being filled: it needs what follows
	// unproved says that its data are no copy yet that anybody may rely on.
	unproved bool
	held     paxos.Instance

	alive, exhausted bool // see space
}

func (r *Retention) holdings() []holding {
	now := time.Now()
	var hs []holding
	for _, m := range r.o.Group.Leader().Members.List {
		h := holding{id: m.ID, engine: m.Role == paxos.Voter, witness: m.Role == paxos.Witness, self: m.ID == r.o.Self}
		if h.self {
			h.held, h.alive = paxos.Instance(r.held.Load()), true
			s := r.o.Loop.Last()
			h.unproved = s == nil || s.Unverified
		} else if an, age, ok := r.o.Peers.Get(m.ID, now); ok {
			h.held = an.Member.Log.Held
			h.alive, h.exhausted = age < peers.AliveFor, reportsExhaustion(an.Member)
			h.copying = h.alive && an.Member.Copy != nil
			h.unproved = an.Member.Copy != nil || an.Member.State == api.StateProving
		}
		hs = append(hs, h)
	}
	return hs
}

func lowest(hs []holding) paxos.Instance {
	if len(hs) == 0 {
		return 0
	}
	return slices.MinFunc(hs, func(x, y holding) int { return cmpInstance(x.held, y.held) }).held
}

// forced is how far the log may be trimmed when it is too large: the engines of a
// majority of all that vote must hold it, or the loss of one disk would lose what
// was acknowledged.
func forced(hs []holding) paxos.Instance {
	var engines []paxos.Instance
	bound := paxos.Instance(1<<63 - 1)
	votes := 0
	for _, h := range hs {
		if h.engine && !h.unproved {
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
	slices.SortFunc(engines, func(x, y paxos.Instance) int { return cmpInstance(y, x) })
	return min(bound, engines[need-1])
}

func cmpInstance(x, y paxos.Instance) int {
	switch {
	case x < y:
		return -1
	case x > y:
		return 1
	}
	return 0
}

// heldBy tells who holds the log back: those that need something before the instance that it could
// be trimmed to but for them.
func heldBy(hs []holding, readers map[string]paxos.Instance, most paxos.Instance) *holders {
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

// large is the alarm of a log that is near its limit and cannot be trimmed.
func (r *Retention) large(l api.Log) api.Problem {
	p := api.Problem{Name: "log_large", Reason: fmt.Sprintf("the log size is %v, and its limit is %v", config.Size(l.Bytes), config.Size(l.Limit>>20<<20))}
	if len(l.HeldBy) > 0 || len(l.HeldByReaders) == 0 {
		p.Reason += fmt.Sprintf("; it is needed by members %v", l.HeldBy)
		p.Hint = "start or remove these members; at the limit the log is trimmed anyway once a majority has the data, and they are rebuilt by cloning"
	}
	if len(l.HeldByReaders) > 0 {
		p.Reason += "; it is retained for the readers " + strings.Join(l.HeldByReaders, ", ")
		p.Hint = strings.TrimPrefix(p.Hint+". Start these readers, or remove one with 'phxsql readers forget NAME'; at the limit the log is trimmed anyway, and they must take a new snapshot", ". ")
	}
	if at := r.o.Journal.Undecided(); at != 0 {
		p.Reason += fmt.Sprintf("; an XA transaction prepared at instance %d is not yet committed or rolled back", at)
		p.Hint = "XA RECOVER on the master lists prepared transactions: end them with XA COMMIT or XA ROLLBACK. Or: " + p.Hint
	}
	return p
}
