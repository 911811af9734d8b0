package upstream

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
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
	maxSkipped   = 20 // statements that were left out, in the status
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
	// Change changes the settings of the log; only the leader can.
	Change func(ctx context.Context, change func(now *journal.Settings) (entry.Change, error)) (*journal.Settings, error)
	// Able refuses while a member may not know what it means that the cluster follows a server.
	Able func() error
	// Own reports that a client port of a member is at an address.
	Own    func(addr string) bool
	Record func(events.Event)
	Logger *slog.Logger
}

// Follower follows a server outside of the cluster while the log says so and this node leads. It is
// safe for concurrent use.
type Follower struct {
	o Options
	progress
	account    account
	comparison comparison
}

// New returns a follower, and registers what other nodes may call.
func New(o Options) *Follower {
	f := &Follower{o: o}
	f.account.o = &f.o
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
	for ctx.Err() == nil {
		s, changed := f.o.Journal.Settings()
		st, ok := Followed(s)
		epoch, leads := f.o.Leads()
		wait := lookEvery
		switch {
		case !ok:
			f.rest(false)
			select {
			case <-changed:
			case <-ctx.Done():
			}
			continue
		case !leads:
			f.rest(true)
		default:
			f.account.reseal(ctx, st)
			wait = f.turn(ctx, st, epoch)
		}
		_ = retry.Sleep(ctx, wait)
	}
}

// turn reads as long as that goes well, and returns how long to wait then.
func (f *Follower) turn(ctx context.Context, st State, epoch uint64) time.Duration {
	err := f.read(ctx, st, epoch)
	if errors.Is(err, errMoved) || ctx.Err() != nil {
		return lookEvery
	}
	wait := retryAfter
	if tried := f.account.from.Add(1); lasting(err) && int(tried)%len(st.Addrs()) == 0 { // all say so
		wait = lastingPause
	}
	f.trouble(err)
	f.o.Logger.Warn("followed server not read", telemetry.KeyAddr, st.Addr(), telemetry.KeyError, err, telemetry.KeyWait, wait)
	if now, ok := f.state(); ok && now.Finishing {
		f.finishWithout(ctx, now, epoch, err)
	}
	if !lasting(err) {
		f.yield(ctx)
	}
	return wait
}

func (f *Follower) state() (State, bool) {
	s, _ := f.o.Journal.Settings()
	return Followed(s)
}

// lasting reports that another connection would end the same way.
func lasting(err error) bool { return errors.Is(err, ErrUnfit) || errors.Is(err, ErrPurged) }

// errMoved says that this node is not to read any more, or from elsewhere.
var errMoved = errors.New("not followed from here any more")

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
	f.o.Logger.Info("server outside of the cluster is followed", telemetry.KeyAddr, st.Addr())
	f.begun()
	done := make(chan error, 1)
	reading, ended := context.WithCancelCause(ctx)
	r.ended = reading
	go func() {
		err := r.run(ctx)
		ended(err)
		done <- err
	}()
	comparing := compareBeside(ctx, f, st, r, who)
	err = f.watch(ctx, st, r, src, done, comparing)
	_ = r.conn.Close()
	cancel(err)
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
	r, err := f.dump(ctx, st, who, src)
	if err != nil {
		src.close()
		return nil, nil, err
	}
	r.f = &feed{to: f.o.Log, epoch: epoch, node: uint64(f.o.Self), fail: fail}
	r.skipped, r.r.dir = f.skipped, f.o.Dir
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
		return nil, fmt.Errorf("%w: another server (%s) is at %s now, whose files are not the same", ErrUnfit, a.uuid, st.Addr())
	}
	now, _ := f.o.Journal.Settings()
	executed := f.o.Journal.Executed()
	r, at := &reading{fresh: true}, from{}
	if st.byPosition() {
		m := st.mark(now)
		if r.numbers, err = gtid.ParseUUID(st.Numbers); err != nil {
			return nil, fmt.Errorf("go on at the followed server: %w", err)
		}
		r.number, r.skip = m.Number, numbered(executed, r.numbers)-m.Number
		r.file, r.pos, at = m.File, m.Position, from{file: m.File, position: m.Position}
	} else {
		if at.executed, err = gtid.ParseSet(st.GTIDs); err != nil {
			return nil, fmt.Errorf("go on at the followed server: %w", err)
		}
		at.executed.Union(executed)
	}
	c, err := dial(ctx, who)
	if err != nil {
		return nil, err
	}
	r.conn = &conn{Conn: c.NetConn(), br: c.Reader()}
	r.r.p.br = r.conn.br
	if err := startDump(c, at, f.o.UUID); err != nil {
		_ = r.conn.Close()
		return nil, fmt.Errorf("ask for the binary log: %w", err)
	}
	return r, nil
}

// watch waits for the end of a reading, and does meanwhile what is due. Rows are compared beside it
// until endComparing is called.
func (f *Follower) watch(ctx context.Context, st State, r *reading, src *source, done <-chan error, endComparing func()) error {
	asked, marked, answered := time.Now(), time.Now(), time.Now()
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	for {
		select {
		case err := <-done:
			return err
		case <-tick.C:
		}
		now, ok := f.state()
		if epoch, leads := f.o.Leads(); !ok || !leads || epoch != r.f.epoch || !now.sameSource(st) {
			return errMoved
		}
		f.show(r)
		f.account.reseal(ctx, now)
		switch {
		case now.Finishing:
			endComparing() // it holds transactions up now and then
			return f.takeOver(ctx, now, r, src, done)
		case now.Release:
			if err := f.letGo(ctx, src); err != nil {
				return err
			}
		case time.Since(asked) >= askEvery:
			asked = time.Now()
			if err := f.ask(ctx, src); err == nil || len(st.Others) == 0 && !cutOff(err) {
				answered = asked
			} else if asked.Sub(answered) > silence { // a member that is cut off from its cluster has nothing new
				return fmt.Errorf("the server does not say any more what it has: %w", err)
			}
		case time.Since(marked) >= markEvery:
			if err := f.mark(ctx, r); err != nil {
				f.o.Logger.Debug("how far the followed server is read was not noted", telemetry.KeyError, err)
			}
			marked = time.Now()
		}
	}
}

// mark notes in the log how far a server is read whose transactions are numbered here.
func (f *Follower) mark(ctx context.Context, r *reading) error {
	end, txns, at := r.f.progress()
	if r.numbers.IsZero() || txns == 0 || end.position > 1<<32-1 {
		return nil
	}
	if err := f.o.Journal.Confirm(ctx, r.f.epoch, at); err != nil {
		return err
	}
	text, err := encode(Mark{Numbers: r.numbers.String(), Number: end.number, File: end.file, Position: end.position})
	if err != nil {
		return err
	}
	_, err = f.o.Change(ctx, func(now *journal.Settings) (entry.Change, error) {
		if now.Values[MarkKey].Value == text {
			return entry.Change{}, nil
		}
		return entry.Change{By: "phxsql", Set: map[string]string{MarkKey: text}}, nil
	})
	return err
}

// ask remembers what the server has: if it is lost, that tells what is missing here.
func (f *Follower) ask(ctx context.Context, src *source) error {
	e, err := src.end(ctx)
	if err != nil {
		f.o.Logger.Debug("followed server not asked", telemetry.KeyError, err)
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.known = e.executed
	return nil
}
