// Package lockout applies FAILED_LOGIN_ATTEMPTS and PASSWORD_LOCK_TIME to the whole cluster.
//
// A node tells all members about each failed login of such an account, and they count in memory. A block is
// announced in the same way, so it needs no quorum, and the leader then records it in the log. Each node reads the
// statements that end a block from the log itself. The accounts in mysqld are never changed.
//
// A successful login resets the count on all members. A node that was down or disconnected has missed the reports of
// that time, so it announces an account's next successful login even if it knows of no failure.
package lockout

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/account"
	"github.com/phxsql/phxsql/internal/mysql/credential"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/notify"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// waitLimit limits each wait during a login. The node then goes on with what it knows.
	waitLimit = 2 * time.Second
	// recordInterval is how often pending blocks are announced again, and expired ones removed.
	recordInterval = 5 * time.Second
	// precautionLimit limits the wait for a reset that is probably unnecessary, so that a member that does not respond
	// delays no login during a failover. The report is still delivered afterward.
	precautionLimit = 100 * time.Millisecond
)

// callLogins returns the member's count for the account report.Failed.
var callLogins = peers.Declare[report, int]("client_logins")

type report struct {
	Failed    *credential.Name `json:"failed,omitempty"`
	After     paxos.Instance   `json:"after,omitempty"` // the sender's log position at that failure
	Succeeded *credential.Name `json:"succeeded,omitempty"`
	Blocks    []block          `json:"blocks,omitempty"`
}

// Options configures a Tracker.
type Options struct {
	Peers   *peers.Peers
	Journal *journal.Journal
	Server  *mysqld.Server
	Change  journal.ChangeFunc
	// CatchUp waits until the journal has all acknowledged transactions.
	CatchUp func(context.Context) error
	Logger  *slog.Logger
}

// Tracker implements proxy.Lockouts. It is safe for concurrent use.
type Tracker struct {
	o    Options
	wake notify.Wakeup

	mu       sync.Mutex // the journal calls Observe with its own lock, so it must not be called with mu
	state    state
	settings paxos.Instance                // the change from which state.recorded was read
	byUser   map[string][]credential.Block // an index of the blocks; nil if it is outdated
	last     position                      // the last statement with an effect
	applied  position                      // the last one that the server is known to have applied

	untracked cleanSince[string] // the user names without an account that counts failed logins
	reset     cleanSince[credential.Name]
}

type position struct {
	at   paxos.Instance
	gtid gtid.GTID
}

// New returns a Tracker, and registers its peer call.
func New(o Options) *Tracker {
	t := &Tracker{o: o, wake: notify.NewWakeup(), state: state{failures: map[credential.Name]failures{}}}
	t.untracked, t.reset = cleanSince[string]{}, cleanSince[credential.Name]{}
	callLogins.Handle(o.Peers, t.onReport)
	return t
}

// Observe must be called for each statement in the log. It does not block.
func (t *Tracker) Observe(s journal.Statement) {
	e, ok := effectOf(s.Query)
	if !ok {
		return
	}
	e.at = s.Instance
	t.mu.Lock()
	defer t.mu.Unlock()
	t.state.observe(e)
	t.last = position{s.Instance, s.GTID}
	t.byUser = nil
	t.wake.Send()
}

// Blocks implements proxy.Lockouts.
func (t *Tracker) Blocks(user string) []credential.Block {
	settings, _ := t.o.Journal.Settings()
	t.mu.Lock()
	t.read(settings)
	if t.byUser == nil {
		t.byUser = map[string][]credential.Block{}
		for name, b := range t.state.all(time.Time{}) {
			t.byUser[name.User] = append(t.byUser[name.User], b.Block)
		}
	}
	blocks := slices.Concat(t.byUser[user], t.byUser[""])
	t.mu.Unlock()
	return slices.DeleteFunc(blocks, func(b credential.Block) bool {
		now, _ := t.o.Peers.Now()
		return b.Expired(now)
	})
}

// read takes the recorded blocks from the settings, if they are newer. The caller holds mu.
func (t *Tracker) read(s *journal.Settings) {
	if s.At <= t.settings {
		return
	}
	t.settings = s.At
	t.state.recorded, t.byUser = nil, nil
	for _, b := range blockKeys.All(s) {
		t.state.recorded = append(t.state.recorded, b)
	}
}

// CatchUp implements proxy.Lockouts.
func (t *Tracker) CatchUp() {
	ctx, cancel := context.WithTimeout(context.Background(), waitLimit)
	defer cancel()
	_ = t.o.CatchUp(ctx) // without a leader, the known blocks apply
}

// Applied implements proxy.Lockouts.
func (t *Tracker) Applied(beforeWait func()) uint64 {
	through := t.o.Journal.Through()
	t.mu.Lock()
	last, applied := t.last, t.applied
	t.mu.Unlock()
	if last != applied {
		beforeWait()
		ctx, cancel := context.WithTimeout(context.Background(), waitLimit)
		defer cancel()
		if ok, _ := t.o.Server.Replica.HasExecuted(ctx, last.gtid.String(), time.Millisecond); !ok { // if in doubt, it has not
			return uint64(applied.at)
		}
		t.mu.Lock()
		t.applied = last
		t.mu.Unlock()
	}
	return uint64(max(through, last.at))
}

// Tracks implements proxy.Lockouts.
func (t *Tracker) Tracks(user string) bool {
	t.mu.Lock()
	since, failed := t.untracked[user], t.state.hasFailures(user)
	t.mu.Unlock()
	return failed || !isCurrent(since, time.Now(), t.o.Peers.AllConnectedSince)
}

// Untracked implements proxy.Lockouts.
func (t *Tracker) Untracked(user string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.untracked[user] = time.Now()
}

// Succeeded implements proxy.Lockouts.
func (t *Tracker) Succeeded(name credential.Name) {
	now := time.Now()
	t.mu.Lock()
	_, failed := t.state.failures[name]
	since := t.reset[name]
	t.mu.Unlock()
	if !failed && isCurrent(since, now, t.o.Peers.AllConnectedSince) {
		return
	}
	t.mu.Lock()
	t.reset[name] = now
	t.mu.Unlock()
	if failed {
		t.announce(context.Background(), report{Succeeded: &name})
		return
	}
	ctx, announced := context.WithTimeout(context.Background(), precautionLimit)
	go func() { // ends within waitLimit
		defer announced()
		t.announce(context.Background(), report{Succeeded: &name})
	}()
	<-ctx.Done()
}

// Failed implements proxy.Lockouts.
func (t *Tracker) Failed(f proxy.FailedLogin) (credential.Block, bool) {
	name, tracking := f.Account.Name(), f.Account.Tracking
	if b, ok := t.blockOf(name); ok {
		return b, true
	}
	// A lagging server still reports a block that has ended. The statement that it lacks then ends this one too.
	b := block{Block: credential.Block{Account: name, Tracking: tracking}, After: paxos.Instance(f.Applied)}
	if f.Refusal.Code != wire.CodeAccountBlocked {
		b.After = t.o.Journal.Through()
		if t.announce(context.Background(), report{Failed: &name, After: b.After}) < tracking.Attempts {
			return credential.Block{}, false
		}
	}
	if tracking.Days > 0 {
		b.Block.Until = t.endOfBlock(f.Began, cmp.Or(credential.RemainingDays(f.Refusal), tracking.Days))
	}
	t.announce(context.Background(), report{Blocks: []block{b}})
	current, ok := t.blockOf(name)
	if ok {
		t.o.Logger.Warn("account blocked after failed logins", telemetry.KeyUser, name.User+"@"+name.Host, telemetry.KeyCount, tracking.Attempts,
			telemetry.KeyHint, "ALTER USER ... ACCOUNT UNLOCK ends the block")
	}
	return current, ok
}

func (t *Tracker) blockOf(name credential.Name) (credential.Block, bool) {
	for _, b := range t.Blocks(name.User) {
		if b.Account == name {
			return b, true
		}
	}
	return credential.Block{}, false
}

// endOfBlock counts whole days if the server cannot tell its midnight.
func (t *Tracker) endOfBlock(began time.Time, days int) time.Time {
	ctx, cancel := context.WithTimeout(context.Background(), waitLimit)
	defer cancel()
	end, err := account.EndOfBlock(ctx, t.o.Server.DB(), began, days)
	if err != nil {
		return began.UTC().AddDate(0, 0, days)
	}
	return end
}

// announce sends a report to all connected members. It returns the median of their counts, because a member that
// was down or disconnected has missed some logins.
func (t *Tracker) announce(ctx context.Context, r report) int {
	ctx, cancel := context.WithTimeout(ctx, waitLimit)
	defer cancel()
	nodes := slices.DeleteFunc(t.o.Peers.Nodes(), func(id paxos.NodeID) bool { return !t.o.Peers.Reaches(id) })
	counts, _ := peers.Split(callLogins.CallEach(ctx, t.o.Peers, nodes, r)) // this node always responds
	slices.Sort(counts)
	return counts[len(counts)/2]
}

func (t *Tracker) onReport(ctx context.Context, _ paxos.NodeID, r report) (count int, err error) {
	if t.o.Journal.Through() < r.After {
		ctx, cancel := context.WithTimeout(ctx, waitLimit/2)
		defer cancel()
		_ = t.o.Journal.WaitThrough(ctx, r.After) // otherwise the count may include failures from before an unlock
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if r.Succeeded != nil {
		delete(t.state.failures, *r.Succeeded)
	}
	if r.Failed != nil {
		count = t.state.fail(*r.Failed, r.After)
	}
	for _, b := range r.Blocks {
		t.state.add(b)
		t.byUser = nil
		t.wake.Send()
	}
	return count, nil
}

// Run keeps the blocks in the log up to date until ctx is canceled.
func (t *Tracker) Run(ctx context.Context) {
	tick := time.NewTicker(recordInterval)
	defer tick.Stop()
	for {
		settings, changed := t.o.Journal.Settings()
		if c, _ := t.nextChange(settings); len(c.Set)+len(c.Unset) > 0 {
			_, _ = t.o.Change(ctx, t.nextChange) // fails unless this node is the leader, and is repeated
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-t.wake:
		case <-tick.C:
			t.repeatPending(ctx)
			t.dropOutdated(time.Now())
		}
	}
}

func (t *Tracker) nextChange(s *journal.Settings) (entry.Change, error) {
	now, agreed := t.o.Peers.Now()
	if !agreed {
		now = time.Time{} // one wrong clock must not remove a block
	}
	skipped := t.o.Journal.SkippedThrough()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.read(s)
	t.state.dropSettled(now, skipped)
	t.byUser = nil
	return t.state.change(now)
}

func (t *Tracker) repeatPending(ctx context.Context) {
	t.mu.Lock()
	pending := slices.Clone(t.state.pending)
	t.mu.Unlock()
	if len(pending) > 0 {
		t.announce(ctx, report{Blocks: pending})
	}
}

func (t *Tracker) dropOutdated(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.untracked.dropOutdated(now)
	t.reset.dropOutdated(now)
}
