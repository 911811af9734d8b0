package upstream

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/cluster/consistency"
	"github.com/phxsql/phxsql/internal/cluster/decide"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

const (
	lookEvery  = 100 * time.Millisecond // how often it is looked whether this node is to read
	askEvery   = 5 * time.Second        // how often the server is asked what it has
	markEvery  = 10 * time.Second       // how often the log is told how far a server without GTIDs is read
	retryAfter = time.Second            // after a connection has ended
	// lastingPause is the same where only a person can help.
	lastingPause = 30 * time.Second
	pollEvery    = 5 * time.Millisecond // while clients may be waiting
	// The status lists so many statements that were not applied, each up to so many bytes.
	maxSkipped, maxSkippedText = 20, 2 << 10
)

// Options are what a Follower needs.
type Options struct {
	Self    paxos.NodeID
	Dir     string    // for large transactions
	UUID    gtid.UUID // with which the cluster registers as a replica
	Log     Proposer  // see package flowcontrol
	Journal *journal.Journal
	Peers   *peers.Peers
	Secret  *identity.Secret
	// Server is this node's own, whose rows are compared with those of the followed one.
	Server consistency.Holder
	// Audit says how often and how fast.
	Audit func() config.Audit
	// Leads returns the epoch under which this node puts transactions into the log; false if it
	// does not, or takes writes of clients itself.
	Leads func() (uint64, bool)
	// Transfer hands leadership to another member.
	Transfer func(to paxos.NodeID) error
	// Behind is how many transactions this node's server has not executed.
	Behind func() uint64
	// Lag is how far this node's server is behind the log.
	Lag func() time.Duration
	// Expedite waits until that server has applied a set, and ends the sessions that block it.
	Expedite func(ctx context.Context, set *gtid.Set) error
	// Replicates reports whether this node's server is running and applies the log.
	Replicates func() bool
	// Unfit returns why this node could not become the master, or "".
	Unfit func() string
	// Change changes the settings of the log; only the leader can.
	Change func(ctx context.Context, change func(now *journal.Settings) (entry.Change, error)) (*journal.Settings, error)
	// Able refuses while a member may not know what it means that the cluster follows a server.
	// Filtered means that it must also know how to apply a filter.
	Able func(filtered bool) error
	// Own reports that a client port of a member is at an address.
	Own    func(addr string) bool
	Record func(events.Event)
	Logger *slog.Logger
}

// Follower follows a server outside of the cluster while the log says so and this node leads. It is
// safe for concurrent use.
type Follower struct {
	*node
	progress
	account    account
	comparison comparison
	applier    applier
	mirror     mirror
	cutover    cutover
}

// New returns a Follower, and registers the calls that it answers for other members.
func New(o Options) *Follower {
	n := &node{o}
	f := &Follower{node: n}
	f.account.o = &n.o
	f.applier = applier{node: n, writer: writer{to: o.Log}}
	f.mirror = mirror{node: n, account: &f.account, applier: &f.applier}
	f.cutover = cutover{node: n, account: &f.account, comparison: &f.comparison, mirror: &f.mirror, progress: &f.progress, status: f.Status}
	f.register()
	return f
}

// Outside is how the cluster stands to another server, as far as this node has followed the log.
func Outside(j *journal.Journal) decide.Outside {
	s, _ := j.Settings()
	st, ok := Followed(s)
	switch {
	case !ok:
		return decide.OutsideNone
	case st.Finishing:
		return decide.OutsideLeaves
	}
	return decide.OutsideFollowed
}

// Run follows until ctx ends.
func (f *Follower) Run(ctx context.Context) {
	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() { f.applier.watchFailures(ctx) })
	for ctx.Err() == nil {
		s, changed := f.o.Journal.Settings()
		st, ok := Followed(s)
		epoch, leads := f.o.Leads()
		wait := lookEvery
		switch {
		case !ok:
			f.rest(false)
			if f.mirror.settleEvents(ctx) {
				break
			}
			select {
			case <-changed:
			case <-ctx.Done():
			}
			continue
		case !leads:
			f.rest(true)
		default:
			f.account.reseal(ctx, st)
			wait = f.lead(ctx, st, epoch)
		}
		_ = retry.Sleep(ctx, wait)
	}
}

// lead takes the leader's next step, and returns how long to wait then.
func (f *Follower) lead(ctx context.Context, st State, epoch uint64) time.Duration {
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
	case f.applier.failure.persists(): // until it is voided; see resolve
		f.cutover.checkDeadline(ctx, st, errNotApplied)
	case p != nil && st.Finishing:
		f.cutover.finishPaused(ctx, st, epoch, p)
	case p != nil:
		f.rest(true)
	default:
		return f.turn(ctx, st, epoch)
	}
	if err != nil && ctx.Err() == nil {
		f.trouble(err)
		f.o.Logger.Warn("import step failed", telemetry.KeyAddr, st.Addr(), telemetry.KeyError, err)
		f.yield(ctx)
		return retryAfter
	}
	return lookEvery / 4
}

// turn reads as long as that goes well, and returns how long to wait then.
func (f *Follower) turn(ctx context.Context, st State, epoch uint64) time.Duration {
	err := f.read(ctx, st, epoch)
	if refused := (*pauseError)(nil); errors.As(err, &refused) && !errors.Is(err, errMoved) {
		err = f.pause(ctx, refused.FollowPause)
	}
	if err == nil || errors.Is(err, errMoved) || ctx.Err() != nil {
		return lookEvery / 4
	}
	wait := retryAfter
	if tried := f.account.from.Add(1); lasting(err) && int(tried)%len(st.Addrs()) == 0 { // all say so
		wait = lastingPause
	}
	f.trouble(err)
	f.o.Logger.Warn("replication from the source has stopped", telemetry.KeyAddr, st.Addr(), telemetry.KeyError, err, telemetry.KeyWait, wait)
	if now, ok := f.state(); ok && now.Finishing {
		f.cutover.finishWithout(ctx, now, epoch, err)
	}
	if !lasting(err) {
		f.yield(ctx)
	}
	return wait
}

// lasting reports that another connection would end the same way.
func lasting(err error) bool {
	return errors.Is(err, ErrUnfit) || errors.Is(err, ErrPurged) || errors.Is(err, errDiverged)
}

// errMoved says that this node is not to read any more, or from elsewhere.
var errMoved = errors.New("the state of the import has changed")

// read connects to the server and puts its transactions into the log until the connection ends or
// this node is not to do it any more.
func (f *Follower) read(node context.Context, st State, epoch uint64) error {
	ctx, cancel := context.WithCancelCause(node)
	defer cancel(nil)
	who, err := f.account.login(st)
	if err != nil {
		return err
	}
	r, src, err := f.open(ctx, st, who, epoch, cancel)
	if err != nil {
		return err
	}
	defer src.close()
	f.o.Logger.Info("replicating from the source", telemetry.KeyAddr, st.Addr())
	f.begun()
	done := make(chan error, 1)
	reading, ended := context.WithCancelCause(ctx)
	r.ended = reading
	var running sync.WaitGroup
	running.Go(func() {
		err := r.run(ctx)
		ended(err)
		done <- err
	})
	stopComparing, stopMirror := compareBeside(ctx, f, st, r, who), f.mirror.mirrorBeside(ctx, who)
	comparing := func() { stopMirror(); stopComparing() }
	err = f.watch(ctx, st, r, src, done, comparing)
	_ = r.conn.Close()
	cancel(err)
	running.Wait()
	f.show(r)
	comparing()
	// What has come from here must be known before anybody reads on: it would come twice.
	if settled := r.f.settled(node); settled != nil {
		return errors.Join(err, settled)
	}
	_, _, at := r.f.progress()
	return errors.Join(err, f.o.Journal.WaitThrough(node, at))
}

// open connects, and asks for everything that the log lacks.
func (f *Follower) open(ctx context.Context, st State, who login, epoch uint64, fail context.CancelCauseFunc) (*reading, *source, error) {
	src, err := openSource(who)
	if err != nil {
		return nil, nil, err
	}
	to := f.applier.writer.newFeed(epoch, f.o.Self, fail) // first, so that it ends if anything is voided later
	var r *reading
	if err = f.checkContinuity(ctx, st, who, src); err == nil {
		r, err = f.dump(ctx, st, who, src)
	}
	if err != nil {
		src.close()
		return nil, nil, err
	}
	f.cutover.altered.lead(epoch)
	r.f, r.skipped, r.altered, r.r.dir = to, f.skipped, f.cutover.altered.note, f.o.Dir
	r.r.filter, r.r.protected = st.Filter, st.Protected
	r.r.foreignKeys = func() (foreignKeys, error) { return f.foreignKeysAfter(r.ended, r) }
	return r, src, nil
}

// dump asks the server for its binary log from where the cluster's log ends.
func (f *Follower) dump(ctx context.Context, st State, who login, src *source) (*reading, error) {
	a, err := src.about(ctx)
	if err != nil {
		return nil, err
	}
	f.met(a)
	if st.byPosition() && a.uuid != st.UUID {
		return nil, fmt.Errorf("%w: another server (%s) with other binary log files is now at %s", ErrUnfit, a.uuid, st.Addr())
	}
	now, _ := f.o.Journal.Settings()
	r, at := &reading{fresh: true, had: historyOf(f.o.Journal), voidedAt: now.Values[journal.VoidKey].Instance}, from{}
	decode(now, decisionKey, &r.decision)
	if st.byPosition() {
		m := st.mark(now)
		if r.numbers, err = gtid.ParseUUID(st.Numbers); err != nil {
			return nil, fmt.Errorf("resume replication: %w", err)
		}
		r.number, r.file, r.pos, at = m.Number, m.File, m.Position, from{file: m.File, position: m.Position}
	} else {
		if at.executed, err = gtid.ParseSet(st.GTIDs); err != nil {
			return nil, fmt.Errorf("resume replication: %w", err)
		}
		at.executed.Union(r.had.inEffect())
	}
	return r, f.request(ctx, r, who, at)
}

// request connects a reading to the source and asks for the binary log.
func (f *Follower) request(ctx context.Context, r *reading, who login, at from) error {
	c, err := dial(ctx, who)
	if err != nil {
		return err
	}
	r.conn = &conn{Conn: c.NetConn(), br: c.Reader()}
	r.r.p.br = r.conn.br
	if err := startDump(c, at, f.o.UUID); err != nil {
		_ = r.conn.Close()
		return fmt.Errorf("request the binary log: %w", err)
	}
	return nil
}

// watch waits for the end of a reading, and does meanwhile what is due. Rows are compared beside it
// until endComparing is called.
func (f *Follower) watch(ctx context.Context, st State, r *reading, src *source, done <-chan error, endComparing func()) error {
	asked, marked, answered := time.Now(), time.Now(), time.Now()
	var unmarked pendingMark
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	for {
		select {
		case err := <-done:
			return err
		case <-tick.C:
		}
		now, ok := f.state()
		if epoch, leads := f.o.Leads(); !ok || !leads || epoch != r.f.epoch || !now.sameSource(st) ||
			now.Aborting || now.Release || f.paused() != nil || f.voidedAt() != r.voidedAt {
			return errMoved
		}
		f.show(r)
		f.account.reseal(ctx, now)
		switch {
		case now.Finishing:
			endComparing() // it holds transactions up now and then
			return f.cutover.takeOver(ctx, now, r, src, done)
		case time.Since(asked) >= askEvery:
			asked = time.Now()
			if err := f.ask(ctx, src); err == nil || len(st.Others) == 0 && !cutOff(err) {
				answered = asked
			} else if asked.Sub(answered) > silence { // a member that is cut off from its cluster has nothing new
				return fmt.Errorf("the source no longer reports its position: %w", err)
			}
		case time.Since(marked) >= markEvery:
			if err := f.mark(ctx, r, &unmarked); err != nil {
				f.o.Logger.Debug("source position not recorded", telemetry.KeyError, err)
			}
			marked = time.Now()
		}
	}
}

// pendingMark is a position that is recorded once this node's server has applied the log up to it:
// what precedes a mark is never read again, so it must not be voided later.
type pendingMark struct {
	Mark
	log *gtid.Set // nil: there is none
}

// mark records how far a source without GTIDs has been replicated.
func (f *Follower) mark(ctx context.Context, r *reading, m *pendingMark) error {
	end, txns, at := r.f.progress()
	if r.numbers.IsZero() || txns == 0 || end.position > 1<<32-1 {
		return nil
	}
	if m.log == nil {
		if err := f.o.Journal.Confirm(ctx, r.f.epoch, at); err != nil {
			return err
		}
		*m = pendingMark{Mark{Numbers: r.numbers.String(), Number: end.number, File: end.file, Position: end.position}, f.o.Journal.Executed()}
	}
	if have, err := f.o.Server.Executed(ctx); err != nil || !have.ContainsSet(m.log) {
		return err
	}
	m.log = nil
	_, err := f.o.Change(ctx, func(now *journal.Settings) (entry.Change, error) {
		var before Mark
		if decode(now, MarkKey, &before); before == m.Mark || now.Values[journal.VoidKey].Instance != r.voidedAt {
			return entry.Change{}, nil
		}
		return changeOf(self, map[string]any{MarkKey: m.Mark})
	})
	return err
}
