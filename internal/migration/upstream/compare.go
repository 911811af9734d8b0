package upstream

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// The leader compares the followed server's rows with those of its own server. For that both are
// looked at in the same moment: the server's writers wait while a snapshot begins there, for some
// milliseconds; the transactions behind it are kept from the log until the leader's own server has
// executed those before, and a snapshot has begun there, too.

const (
	// viewFor is how long one moment is looked at: as long both servers keep old rows.
	viewFor = 30 * time.Second
	// meetLimit is how long transactions may be kept from the log for one.
	meetLimit = 5 * time.Second
	// meetPause is between two attempts at one, at first; it doubles up to maxMeetPause, as each may
	// hold transactions up.
	meetPause, maxMeetPause = time.Second, time.Minute
	// comparePause is how often it is looked whether a comparison is due.
	comparePause = 200 * time.Millisecond
	// againLimit is how long who wants to take over waits for a look at what has differed.
	againLimit = 15 * time.Second
)

// comparison is how far this node has compared the rows of one following. It is safe for concurrent
// use.
type comparison struct {
	mu     sync.Mutex
	of     State               // which
	rows   importer.Comparison // of the goroutine that compares; the rest is for all
	status api.FollowCompared
	before []string      // what another node has found to differ; it counts until this one is done
	again  chan struct{} // closed when what has differed was looked at again; nil: nobody has asked
}

// compared returns what is known; nil if nothing is.
func (c *comparison) compared(st State) *api.FollowCompared {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.of.sameSource(st) {
		return nil
	}
	s := c.status
	return &s
}

// begin has the comparison go on, or begin anew with another server.
func (c *comparison) begin(st State, heard []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.of.sameSource(st) {
		c.of, c.rows, c.before, c.status = st, importer.Comparison{}, heard, api.FollowCompared{Differ: heard}
	}
}

// note tells others how far the comparison is.
func (c *comparison) note(done bool, problem error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := &c.status
	s.Rows, s.About, s.Tables = c.rows.Rows, max(c.rows.Rows, c.rows.About), c.rows.Tables
	if s.Problem = ""; problem != nil {
		s.Problem = problem.Error()
	}
	if done {
		s.Skipped, s.Done, c.before = c.rows.Skipped, time.Now().UTC(), nil
	}
	s.Differ = slices.Clone(c.before)
	for _, d := range c.rows.Proven() {
		s.Differ = append(s.Differ, d.String())
	}
}

// asked reports whether somebody waits for a look at what has differed.
func (c *comparison) asked() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.again != nil
}

// answer tells them that it was looked at.
func (c *comparison) answer() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.again != nil {
		close(c.again)
		c.again = nil
	}
}

// lookAgain waits for a look at what has differed, and returns what still does.
func (c *comparison) lookAgain(ctx context.Context, st State) []string {
	is := c.compared(st)
	if is == nil || len(is.Differ) == 0 {
		return nil
	}
	c.mu.Lock()
	if c.again == nil {
		c.again = make(chan struct{})
	}
	again := c.again
	c.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, againLimit)
	defer cancel()
	select {
	case <-again:
	case <-ctx.Done():
	}
	if is = c.compared(st); is == nil {
		return nil
	}
	return is.Differ
}

// comparer compares rows while a reading goes on.
type comparer struct {
	*comparison
	f   *Follower
	st  State
	r   *reading
	old *importer.Old // nil: not connected yet

	// sent is what the log had at a time that is not long ago; nil: nobody has looked.
	sent  *gtid.Set
	since time.Time
}

// compareBeside compares rows until end is called, which waits for that.
func compareBeside(ctx context.Context, f *Follower, st State, r *reading, who login) (end func()) {
	ctx, stop := context.WithCancel(ctx)
	c := &comparer{comparison: &f.comparison, f: f, st: st, r: r}
	c.begin(st, f.heardDiffer(st))
	var comparing sync.WaitGroup
	comparing.Go(func() { c.run(ctx, who) })
	return func() { stop(); comparing.Wait() }
}

// run compares until ctx ends.
func (c *comparer) run(ctx context.Context, who login) {
	defer func() {
		if c.old != nil {
			_ = c.old.Close()
		}
	}()
	backoff := retry.Backoff{Min: meetPause, Max: maxMeetPause}
	for ctx.Err() == nil {
		if !c.due() {
			_ = retry.Sleep(ctx, comparePause)
			continue
		}
		if err := c.early(ctx); err != nil {
			c.note(false, err)
			_ = retry.Sleep(ctx, comparePause)
			continue
		}
		var err error
		if c.old == nil {
			c.old, err = openOld(ctx, who)
		}
		if err == nil {
			err = c.once(ctx)
		}
		if err != nil && ctx.Err() == nil {
			c.f.o.Logger.Debug("rows not compared with the followed server's", telemetry.KeyError, err)
			c.note(false, err)
			_ = retry.Sleep(ctx, backoff.Next())
			continue
		}
		backoff.Reset()
	}
}

func openOld(ctx context.Context, who login) (*importer.Old, error) {
	c, err := who.config()
	if err != nil {
		return nil, err
	}
	c.ReadTimeout = 0 // sums take as long as they do
	return importer.OpenOld(ctx, c)
}

// due reports whether rows are to be compared now: at first at once, and then at the interval of audits.
func (c *comparer) due() bool {
	is, o := c.compared(c.st), c.f.o.Audit()
	return c.asked() || o.Enabled && is != nil && (is.Done.IsZero() || time.Since(is.Done) > o.Interval.D() || c.rows.Rows > 0)
}

// early says why no moment of both sides would come in time, without holding anything up: this node's
// server must execute quickly what the log has.
func (c *comparer) early(ctx context.Context) error {
	if !c.r.near(meetLimit / 2) {
		return errors.New("the cluster has not read all that the old server has")
	}
	if c.sent == nil {
		c.sent, c.since = c.f.o.Journal.Executed(), time.Now()
	}
	have, err := c.f.o.Server.Executed(ctx)
	if err != nil {
		return err
	}
	late := time.Since(c.since)
	if have.ContainsSet(c.sent) {
		if c.sent = nil; late < meetLimit/2 {
			return nil
		}
	}
	return fmt.Errorf("the leader's server is %v behind the cluster's log", late.Round(time.Second/10))
}

// once looks at one moment of both sides.
func (c *comparer) once(ctx context.Context) error {
	v, end, err := c.meet(ctx)
	if err != nil {
		return err
	}
	defer end()
	if err := c.rows.Again(ctx, v); err != nil {
		return err
	}
	c.note(false, nil)
	c.answer()
	rate := c.f.o.Audit().Rate
	if c.compared(c.st).Done.IsZero() {
		rate = max(rate, c.f.o.Audit().ProveRate) // somebody waits to take over
	}
	more := true
	for began := time.Now(); more && time.Since(began) < viewFor && !c.asked(); {
		piece := time.Now()
		var rows int64
		if rows, more, err = c.rows.Next(ctx, v); err != nil {
			return err
		}
		c.note(false, nil)
		_ = retry.Sleep(ctx, time.Duration(rows)*time.Second/time.Duration(max(rate, 1))-time.Since(piece))
	}
	if more || c.rows.Doubtful() || ctx.Err() != nil {
		return nil // in another moment
	}
	c.concluded()
	return nil
}

// concluded tells how a comparison of all rows has ended. What differs is kept, to be looked at again.
func (c *comparer) concluded() {
	c.note(true, nil)
	if is := c.rows.Proven(); len(is) > 0 {
		c.f.o.Logger.Warn("rows differ from the followed server's", telemetry.KeyReason, is[0].String(), telemetry.KeyCount, len(is))
	} else {
		c.f.o.Logger.Info("all rows are the followed server's", telemetry.KeyCount, c.rows.Rows)
	}
	c.rows = importer.Comparison{Differ: c.rows.Proven()}
}

// meet returns a view of the followed server and of this node's own in one moment.
func (c *comparer) meet(ctx context.Context) (importer.View, func(), error) {
	limited, cancel := context.WithTimeout(ctx, meetLimit)
	defer cancel()
	c.r.barrier.set(true, place{})
	defer c.r.barrier.set(false, place{})
	there, at, leave, err := c.old.Moment(limited)
	if err != nil {
		return importer.View{}, nil, err
	}
	here, end, err := c.reach(limited, at)
	if err != nil {
		leave()
		return importer.View{}, nil, err
	}
	return importer.View{There: there, Here: here}, func() { end(); leave() }, nil
}

// reach lets this node's server come to a moment of the followed one, and begins a snapshot there.
func (c *comparer) reach(ctx context.Context, at importer.Position) (*sql.Conn, func(), error) {
	last := end{file: at.File, position: at.Offset}
	var err error
	if last.executed, err = gtid.ParseSet(at.GTIDs); err != nil {
		return nil, nil, err
	}
	c.r.barrier.set(true, place{file: at.File, position: at.Offset})
	if err := await(ctx, meetLimit, func() bool { return c.f.has(c.st, last, c.r) }); err != nil {
		return nil, nil, err
	}
	if _, txns, at := c.r.f.progress(); txns > 0 {
		if err := c.f.o.Journal.WaitThrough(ctx, at); err != nil {
			return nil, nil, err
		}
	}
	all := c.f.o.Journal.Executed()
	var asked error
	err = await(ctx, meetLimit, func() bool {
		var have *gtid.Set
		have, asked = c.f.o.Server.Executed(ctx)
		return asked == nil && have.ContainsSet(all)
	})
	if err != nil {
		return nil, nil, fmt.Errorf("this node's server does not execute in time what it was sent: %w", errors.Join(asked, err))
	}
	here, end, err := c.f.o.Server.Session(ctx)
	if err != nil {
		return nil, nil, err
	}
	if err := importer.BeginHere(ctx, here); err != nil {
		end()
		return nil, nil, err
	}
	return here, end, nil
}

// heardDiffer is what another leader of the same following has found, before this one has looked.
func (f *Follower) heardDiffer(st State) []string {
	for _, s := range f.heard() {
		if s.Source == st.Addr() && s.Compared != nil && len(s.Compared.Differ) > 0 {
			return s.Compared.Differ
		}
	}
	return nil
}

// sameRows refuses to take over while rows are known to differ.
func (f *Follower) sameRows(ctx context.Context, st State) error {
	differ := f.comparison.lookAgain(ctx, st)
	if len(differ) == 0 {
		return nil
	}
	return api.Refused("rows_differ", "rows of the cluster are not those of the old server: "+strings.Join(differ, ", "), copyAgain+", or take over all the same: 'phxsql import finish --force'")
}

// copyAgain is how rows that differ become the old server's.
const copyAgain = "end this with 'phxsql import abort', and run the same 'phxsql import' again, which copies only what differs"
