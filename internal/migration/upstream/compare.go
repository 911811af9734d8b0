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
	"github.com/phxsql/phxsql/internal/platform/rowdata"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// The leader compares the rows of the source server with those of its own server, in snapshots at the
// same position. It starts a snapshot on the source server, and holds later transactions back from the
// log until its own server has applied the earlier ones and started a snapshot too.

const (
	// viewFor limits the life of a pair of snapshots, for which both servers keep old row versions.
	viewFor = 30 * time.Second
	// meetLimit limits how long transactions are held back to start them.
	meetLimit = 5 * time.Second
	// meetPause separates two attempts. It doubles up to maxMeetPause, because each attempt can
	// delay replication.
	meetPause, maxMeetPause = time.Second, time.Minute
	// comparePause is the interval at which the leader checks whether a comparison is due.
	comparePause = 200 * time.Millisecond
	// againLimit is how long a cut-over waits for known differences to be compared again.
	againLimit = 15 * time.Second
)

// comparison is this node's progress in comparing the rows of one source. It is safe for concurrent
// use.
type comparison struct {
	mu     sync.Mutex
	of     State               // the source
	rows   importer.Comparison // owned by the comparing goroutine
	status api.FollowCompared
	before []api.RowDifference // an earlier leader's differences, valid until this comparison ends
	again  chan struct{}       // closed when the differences have been compared again; nil if not requested

	began    time.Time // the start of the running pass; zero between passes
	covered  time.Time // the start of the last complete pass
	demanded time.Time // see demand
}

// demand makes a complete pass that starts after since due now, at the prove rate. A running pass that
// started earlier is restarted.
func (c *comparison) demand(since time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if since.After(c.demanded) {
		c.demanded = since
	}
}

// coveredFrom returns the start of the last complete pass, or zero if there is none for this source.
func (c *comparison) coveredFrom(st State) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.of.sameSource(st) {
		return time.Time{}
	}
	return c.covered
}

// urgent reports whether a demand is unmet.
func (c *comparison) urgent() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.demanded.After(c.covered)
}

// outdated reports whether the running pass cannot meet the demand.
func (c *comparison) outdated() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.demanded.After(c.began)
}

// startPass starts a pass, unless one that meets the demand is running. Known differences are kept.
func (c *comparison) startPass() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.began.IsZero() || c.demanded.After(c.began) {
		c.rows, c.began = importer.Comparison{Differ: c.rows.Differ}, time.Now()
	}
}

// compared returns the status, or nil if there is none for this source.
func (c *comparison) compared(st State) *api.FollowCompared {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.of.sameSource(st) {
		return nil
	}
	s := c.status
	return &s
}

// begin resumes the comparison, or resets it for another source.
func (c *comparison) begin(st State, heard []api.RowDifference) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.of.sameSource(st) {
		c.of, c.rows, c.before, c.status = st, importer.Comparison{}, heard, api.FollowCompared{}
		c.status.SetDifferences(heard)
		c.began, c.covered = time.Time{}, time.Time{}
	}
}

// note publishes the progress.
func (c *comparison) note(done bool, problem error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := &c.status
	s.Rows, s.About, s.Tables = c.rows.Rows, max(c.rows.Rows, c.rows.About), c.rows.Tables
	if s.Problem = ""; problem != nil {
		s.Problem = rowdata.Message(problem.Error())
	}
	if done {
		s.Skipped, s.Done, c.before = rowdata.Messages(c.rows.Skipped), time.Now().UTC(), nil
		c.covered, c.began = c.began, time.Time{}
	}
	list := slices.Clone(c.before)
	for _, d := range c.rows.Proven() {
		list = append(list, d.Report())
	}
	s.SetDifferences(list)
}

// asked reports whether a caller waits for the differences to be compared again.
func (c *comparison) asked() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.again != nil
}

// answer releases those callers.
func (c *comparison) answer() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.again != nil {
		close(c.again)
		c.again = nil
	}
}

// lookAgain has the differences compared again, and returns those that remain.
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

// comparer compares rows during replication.
type comparer struct {
	*comparison
	f   *Follower
	st  State
	r   *reading
	old *importer.Old // nil: not connected yet

	// sent is the log's GTID set at the time since; nil if it has not been sampled.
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
			c.f.o.Logger.Debug("rows not compared with the source server", telemetry.KeyError, err)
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
	c.ReadTimeout = 0 // a checksum can take long
	return importer.OpenOld(ctx, c)
}

// due reports whether to compare rows now: immediately at first, then at the audit interval.
func (c *comparer) due() bool {
	is, o := c.compared(c.st), c.f.o.Audit()
	return c.asked() || c.urgent() || o.Enabled && is != nil && (is.Done.IsZero() || time.Since(is.Done) > o.Interval.D() || c.rows.Rows > 0)
}

// early returns an error if the replication lag is too large to start a pair of snapshots in time. It
// delays nothing.
func (c *comparer) early(ctx context.Context) error {
	if !c.r.near(meetLimit / 2) {
		return errors.New("the cluster has not caught up with the source server")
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

// once compares rows in one pair of snapshots.
func (c *comparer) once(ctx context.Context) error {
	c.old.Select(c.st.Filter)
	c.startPass()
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
	if c.compared(c.st).Done.IsZero() || c.urgent() {
		rate = max(rate, c.f.o.Audit().ProveRate) // the cut-over waits for this pass
	}
	more := true
	for began := time.Now(); more && time.Since(began) < viewFor && !c.asked() && !c.outdated(); {
		piece := time.Now()
		var rows int64
		if rows, more, err = c.rows.Next(ctx, v); err != nil {
			return err
		}
		c.note(false, nil)
		_ = retry.Sleep(ctx, time.Duration(rows)*time.Second/time.Duration(max(rate, 1))-time.Since(piece))
	}
	if more || c.rows.Doubtful() || ctx.Err() != nil {
		return nil // continue in the next snapshots
	}
	c.concluded()
	return nil
}

// concluded publishes the result of a complete comparison. Differences are kept for the next one.
func (c *comparer) concluded() {
	c.note(true, nil)
	if is := c.rows.Proven(); len(is) > 0 {
		c.f.o.Logger.Warn("rows differ from the source server", telemetry.KeyReason, is[0].Report().Summary, telemetry.KeyCount, len(is))
	} else {
		c.f.o.Logger.Info("all rows match the source server", telemetry.KeyCount, c.rows.Rows)
	}
	c.rows = importer.Comparison{Differ: c.rows.Proven()}
}

// meet returns snapshots of the source server and of this node's server at the same position.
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
	return importer.View{There: there, Here: here, Source: c.old}, func() { end(); leave() }, nil
}

// reach lets this node's server apply the transactions before a position, and starts a snapshot.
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
		return nil, nil, fmt.Errorf("this node's server has not applied the log in time: %w", errors.Join(asked, err))
	}
	return c.f.snapshotHere(ctx)
}

// snapshotHere starts a snapshot on this node's server, whose applier must be idle.
func (n *node) snapshotHere(ctx context.Context) (*sql.Conn, func(), error) {
	here, end, err := n.o.Server.Session(ctx)
	if err != nil {
		return nil, nil, err
	}
	if err := importer.BeginHere(ctx, here); err != nil {
		end()
		return nil, nil, err
	}
	return here, end, nil
}

// heardDiffer returns the differences that an earlier leader has found for the same source.
func (f *Follower) heardDiffer(st State) []api.RowDifference {
	for _, s := range f.heard() {
		if s.Source == st.Addr() && s.Compared != nil && len(s.Compared.Differ) > 0 {
			return s.Compared.AllDifferences()
		}
	}
	return nil
}

// sameRows refuses the cut-over while rows are known to differ.
func (c *cutover) sameRows(ctx context.Context, st State) error {
	differ := c.comparison.lookAgain(ctx, st)
	if len(differ) == 0 {
		return nil
	}
	return errRowsDiffer(differ)
}

func errRowsDiffer(differ []string) error {
	return api.Refused("rows_differ", "rows differ between the cluster and the source server: "+strings.Join(differ, ", "), copyAgain+", or cut over anyway: 'phxsql import finish --force'")
}

// copyAgain is the remedy for rows that differ.
const copyAgain = "run 'phxsql import abort', then the same 'phxsql import' again, which copies only what differs"
