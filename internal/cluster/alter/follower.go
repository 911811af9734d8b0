package alter

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/relay/source"
	"github.com/phxsql/phxsql/paxos"
)

// recentStatements is how many of the latest SQL statements in the log a follower remembers. The
// follower uses them to recognize and ignore a late announcement: one that enters the log after the
// announced ALTER TABLE has already committed.
const recentStatements = 256

// Options configures a Follower.
type Options struct {
	Dir    string // the node's data directory
	Server *mysqld.Server
	Engine func() string // returns the server's release
	// Executed returns the server's gtid_executed. Logged returns the GTID set of the transactions
	// in the log.
	Executed func(ctx context.Context) (*gtid.Set, error)
	Logged   func() *gtid.Set
	// ServerUUID returns the server's own UUID.
	ServerUUID func() gtid.UUID
	// Source holds the identity and server version of the replication source that sends the
	// statement to the local server.
	Source source.Options
	Logger *slog.Logger
}

// Follower executes announced statements on the local server, one at a time. It implements
// source.Alters and is safe for concurrent use.
type Follower struct {
	o       Options
	ctx     context.Context
	markers *markers

	mu       sync.Mutex
	through  paxos.Instance // log position of the newest notice or new epoch; notices and epochs up to this position are duplicates, and are ignored
	current  *attempt       // the running attempt, or nil
	pending  *attempt       // the attempt that starts when the running attempt ends
	finished string         // the ID of a finished statement, which must not be attempted again
	recent   []queryevent.Origin
}

// NewFollower returns a Follower, after loading the stored marker GTIDs. When ctx ends, the
// Follower rolls back any running statement.
func NewFollower(ctx context.Context, o Options) (*Follower, error) {
	m, err := openMarkers(o.Dir)
	return &Follower{o: o, ctx: ctx, markers: m}, err
}

// Notice implements source.Alters.
func (f *Follower) Notice(at paxos.Instance, text []byte, given *gtid.Set) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if at <= f.through {
		return
	}
	f.through = at
	n, err := decodeNotice(text)
	if err != nil {
		f.o.Logger.Warn("ALTER TABLE will cause replication lag", telemetry.KeyReason, err)
		return
	}
	if a := f.newest(); a != nil && a.notice.ID == n.ID && !n.Ended {
		a.lastNotice = time.Now()
		return
	}
	f.abandon(errEnded)
	if n.Ended || n.ID == f.finished || slices.Contains(f.recent, n.Statement.Origin()) {
		return
	}
	p, err := planOf(n)
	if err == nil && p.passPreparation && n.Engine != f.o.Engine() {
		err = errors.New("the master has another MySQL version, and may have chosen another algorithm")
	}
	if err != nil {
		f.finished = n.ID
		f.o.Logger.Warn("ALTER TABLE will cause replication lag", telemetry.KeyName, n.name(), telemetry.KeyReason, err)
		return
	}
	f.pending = newAttempt(f, n, p, given.Clone())
	f.startPending()
}

// newest returns this follower's most recent attempt to run an announced ALTER TABLE. When the
// master's committed statement arrives in the log, only this attempt is checked for a match. The
// caller holds f.mu.
func (f *Follower) newest() *attempt {
	if f.pending != nil {
		return f.pending
	}
	return f.current
}

// abandon cancels this follower's execution of the announced ALTER TABLE. As an exception, a
// running execution continues if the log shows that the master has already committed the statement.
// The caller holds f.mu.
func (f *Follower) abandon(reason error) {
	f.dropPending(reason)
	if f.current != nil && f.current.chosen == (gtid.GTID{}) {
		f.current.cancel(reason)
	}
}

func (f *Follower) dropPending(reason error) {
	if f.pending != nil {
		f.pending.cancel(reason)
		f.pending = nil
	}
}

// startPending starts the pending attempt, unless another attempt is still running. The caller
// holds f.mu.
func (f *Follower) startPending() {
	a := f.pending
	if a == nil || f.current != nil {
		return
	}
	f.current, f.pending = a, nil
	go func() {
		err := a.run()
		a.cancel(nil)
		a.report(err)
		f.mu.Lock()
		defer f.mu.Unlock()
		if !errors.Is(err, errCanceled) && !errors.Is(err, errSilence) {
			f.finished = a.notice.ID
		}
		f.current = nil
		close(a.done)
		f.startPending()
	}()
}

// NewEpoch implements source.Alters.
func (f *Follower) NewEpoch(at paxos.Instance) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if at > f.through {
		f.through = at
		f.abandon(errNewMaster)
	}
}

// Statement implements source.Alters.
func (f *Follower) Statement(g gtid.GTID, events []byte, given *gtid.Set) <-chan struct{} {
	logged, parsed := queryevent.ParseLogged(events)
	f.mu.Lock()
	defer f.mu.Unlock()
	if parsed {
		f.recent = append(f.recent[max(0, len(f.recent)-recentStatements+1):], logged.Origin)
	}
	if f.current != nil && f.current.chosen == g {
		return f.current.done // the local server has reconnected, and is being sent the same transaction again
	}
	a := f.newest()
	if a == nil || a.chosen != (gtid.GTID{}) || a.start.Contains(g) {
		return nil
	}
	if !parsed || logged.Origin != a.notice.Statement.Origin() {
		a.barrier.Add(g)
		return nil
	}
	if difference := logged.Difference(a.notice.Statement); difference != "" {
		f.abandon(errors.New("the master has logged the statement with a different " + difference))
		return nil
	}
	if a == f.pending {
		f.dropPending(errTooLate)
		return nil
	}
	a.choose(g, given)
	return a.done
}

// Active implements source.Alters.
func (f *Follower) Active() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.newest() != nil
}

// Applied implements source.Alters.
func (f *Follower) Applied(ctx context.Context, g gtid.GTID) (bool, error) {
	marker, released := f.markers.pairs()[g]
	if !released {
		return false, nil
	}
	executed, err := f.o.Executed(ctx)
	return err == nil && executed.Contains(marker), err
}

// Cancel rolls back the running statement, if there is one. The returned channel is closed when the
// rollback is complete.
func (f *Follower) Cancel() <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.dropPending(errCanceled)
	if f.current == nil {
		done := make(chan struct{})
		close(done)
		return done
	}
	f.current.cancel(errCanceled)
	return f.current.done
}

// Markers returns the GTIDs that this follower assigned to the concurrent ALTER TABLE statements
// that it allowed to commit. These GTIDs may be added to the log, as empty transactions.
func (f *Follower) Markers() *gtid.Set {
	set := &gtid.Set{}
	for _, marker := range f.markers.pairs() {
		set.Add(marker)
	}
	return set
}

// Settle waits until the server's data can safely be cloned or backed up; see Unsettled. It also
// keeps the Follower from starting another ALTER TABLE until the caller calls the returned
// function.
func (f *Follower) Settle(ctx context.Context) (end func(), err error) {
	end = f.o.Server.Alters.Exclude()
	if err := retry.Until(ctx, slowPoll, func() bool { return !f.Unsettled(ctx) }); err != nil {
		end()
		return nil, fmt.Errorf("wait for ALTER TABLE: %w", err)
	}
	return end, nil
}

// Unsettled reports whether the server's data is currently unsafe to clone. A follower commits a
// concurrent ALTER TABLE under a GTID of its own, the marker. The server receives the master's GTID
// for the statement only later. A clone taken in between would lack that GTID, so the recipient
// would execute the statement again. Cloning is therefore unsafe from the start of such a statement
// until the server has both GTIDs.
func (f *Follower) Unsettled(ctx context.Context) bool {
	if f.o.Server.Alters.Holding() {
		return true
	}
	if f.Markers().Empty() {
		return false
	}
	executed, err := f.o.Executed(ctx)
	return err != nil || f.markers.ahead(executed)
}
