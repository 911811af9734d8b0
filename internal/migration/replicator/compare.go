package replicator

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/notify"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/rowdata"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// The leader compares the source server's rows with the rows on its own server, using snapshots at
// the same position. It first starts a snapshot on the source. It then holds back the source's
// later transactions, waits until its own server has applied all earlier ones, and starts the
// second snapshot there.

const (
	// maxSnapshotAge limits how long a pair of snapshots stays open, because both servers must keep
	// old row versions meanwhile.
	maxSnapshotAge = 30 * time.Second
	// alignTimeout limits how long a row comparison holds back replication. The comparison does so
	// in order to start two snapshots that contain the same transactions, one on the source and one
	// on this node's server.
	alignTimeout = 5 * time.Second
	// minAlignBackoff is the initial delay between two attempts to start snapshots that contain the
	// same transactions on the source and on this node's server. Each attempt can hold up
	// replication, so the delay doubles up to maxAlignBackoff. While a cut-over waits for the
	// comparison, the delay is at most awaitedAlignBackoff.
	minAlignBackoff     = time.Second
	maxAlignBackoff     = time.Minute
	awaitedAlignBackoff = 2 * time.Second
	// comparePollInterval is the interval at which the leader checks whether a comparison is due.
	comparePollInterval = 200 * time.Millisecond
	// recheckTimeout is how long a cut-over waits for known differences to be compared again.
	recheckTimeout = 15 * time.Second
)

// comparison is this node's progress in comparing the rows of one source. It is safe for concurrent
// use.
type comparison struct {
	mu        sync.Mutex
	source    State               // the source that is being compared
	rows      importer.Comparison // owned by the comparing goroutine
	status    api.FollowCompared
	inherited []api.RowDifference // differences that an earlier leader found; reported until this comparison ends
	rechecked notify.Broadcast    // signaled after the known differences have been compared again; waiting for the signal also requests the recheck

	skipped []importer.Skip // the tables that the last complete pass did not compare in full

	began    time.Time // the start of the running pass; zero between passes
	covered  time.Time // start time of the last complete pass over all rows
	demanded time.Time // a complete comparison that starts after this time is required; set by the demand method
	asked    time.Time // the last call of the demand method

	// These fields hold the source's write statistics, which are used to detect changes made with
	// sql_log_bin = 0. The field running was read when the current comparison started, and the
	// field complete when the last complete comparison started. Both are nil if the source is a
	// PhxSQL cluster, whose clients cannot turn off the binary log.
	running, complete *baseline
	recopies          recopies
}

// demand requests an immediate comparison of all rows, at the rate config.Audit.VerifyRate. Only a
// comparison that starts after the given time satisfies the request. If the running comparison
// started earlier, it is restarted.
func (c *comparison) demand(since time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.asked = time.Now()
	if since.After(c.demanded) {
		c.demanded = since
	}
}

// backOff waits for the given delay after a failed attempt to compare rows. The delay is shortened
// if a cut-over is waiting for the comparison.
func (c *comparison) backOff(ctx context.Context, delay time.Duration) {
	began := time.Now()
	_ = retry.Until(ctx, comparePollInterval, func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		awaited := time.Since(c.asked) < readyTimeout || c.recheckRequested()
		return time.Since(began) >= delay || (awaited && time.Since(began) >= awaitedAlignBackoff)
	})
}

// coveredFrom returns the start time of the last complete comparison of all rows, or zero if none
// has completed for this source.
func (c *comparison) coveredFrom(st State) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.source.sameSource(st) {
		return time.Time{}
	}
	return c.covered
}

// coveredBaseline returns the source's write statistics from the start of the last complete
// comparison of all rows, or nil.
func (c *comparison) coveredBaseline(st State) *baseline {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.source.sameSource(st) {
		return nil
	}
	return c.complete
}

// skippedTables returns the tables that the last finished comparison skipped, wholly or in part.
func (c *comparison) skippedTables() []importer.Skip {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.skipped
}

// urgent reports whether a cut-over has requested a comparison of all rows that is not complete
// yet.
func (c *comparison) urgent() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.demanded.After(c.covered)
}

// outdated reports whether the running comparison of rows must be restarted, because a cut-over
// requires one that started later.
func (c *comparison) outdated() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.demanded.After(c.began)
}

// startPass starts a comparison of all rows from the first table. If a comparison is already
// running, startPass restarts it only if it began too early for a cut-over; see demand. Known
// differences are kept.
func (c *comparison) startPass() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.began.IsZero() || c.demanded.After(c.began) {
		c.rows = importer.Comparison{Differ: c.rows.Differ}
		c.began = time.Now()
		c.running = nil
	}
}

// compared returns the status of the comparison, or nil if this source has not been compared.
func (c *comparison) compared(st State) *api.FollowCompared {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.source.sameSource(st) {
		return nil
	}
	s := c.status
	return &s
}

// begin prepares the comparison of rows for a new binary log stream. If the stream has only
// reconnected (see State.sameSource), the comparison continues where it was. Otherwise it starts
// over. The parameter inherited holds the differences that an earlier leader found. The status
// reports these differences until the new comparison completes.
func (c *comparison) begin(st State, inherited []api.RowDifference) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.source.sameSource(st) {
		c.source = st
		c.rows = importer.Comparison{}
		c.inherited = inherited
		c.status = api.FollowCompared{}
		c.status.SetDifferences(inherited)
		c.began = time.Time{}
		c.covered = time.Time{}
		c.skipped = nil
		c.complete = nil
	}
}

// publish copies the progress of the comparison into the reported status.
func (c *comparison) publish(done bool, problem error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := &c.status
	s.RowsTotal = max(c.rows.Rows, c.rows.About)
	s.Rows = c.rows.Rows
	s.Tables = c.rows.Tables
	s.Problem = ""
	if problem != nil {
		s.Problem = rowdata.Message(problem.Error())
	}
	if done {
		c.skipped = c.rows.Skipped
		s.Done = time.Now().UTC()
		c.inherited = nil
		s.Skipped = nil
		for _, skip := range c.skipped[:min(len(c.skipped), maxSkipped)] {
			s.Skipped = append(s.Skipped, rowdata.Message(skip.String()))
		}
		c.covered = c.began
		c.complete = c.running
		c.began = time.Time{}
	}
	list := slices.Clone(c.inherited)
	for _, d := range c.rows.Confirmed() {
		list = append(list, d.Report())
	}
	s.SetDifferences(list)
}

// recheckRequested reports whether a caller waits for the differences to be compared again.
func (c *comparison) recheckRequested() bool {
	return c.rechecked.Waiting()
}

// finishRecheck wakes the callers that wait in recheck.
func (c *comparison) finishRecheck() {
	c.rechecked.Send()
}

// recheck requests another comparison of the rows that are known to differ, and waits for it for at
// most recheckTimeout. It returns the differences that remain.
func (c *comparison) recheck(ctx context.Context, st State) []api.RowDifference {
	status := c.compared(st)
	if status == nil || len(status.Differ) == 0 {
		return nil
	}
	again := c.rechecked.Wait()
	ctx, cancel := context.WithTimeout(ctx, recheckTimeout)
	defer cancel()
	select {
	case <-again:
	case <-ctx.Done():
	}
	if status = c.compared(st); status == nil {
		return nil
	}
	return status.Differences
}

// comparer compares rows during replication.
type comparer struct {
	*comparison
	f   *Replicator
	st  State
	r   *stream
	src *importer.Source // nil until connected

	// These fields measure how far this node's server lags behind the cluster's log. A measurement
	// stores the log's GTID set and the current time here, and ends when the server has applied
	// that set. The set is nil while no measurement is in progress.
	sent  *gtid.Set
	since time.Time
}

// startComparer compares rows in the background. The returned function stops the goroutine and
// waits for it.
func startComparer(ctx context.Context, f *Replicator, st State, r *stream, creds login) (end func()) {
	ctx, stop := context.WithCancel(ctx)
	c := &comparer{comparison: &f.comparison, f: f, st: st, r: r}
	c.begin(st, f.announcedDifferences(st))
	var comparing sync.WaitGroup
	comparing.Go(func() { c.run(ctx, creds) })
	return func() { stop(); comparing.Wait() }
}

// run compares until ctx ends.
func (c *comparer) run(ctx context.Context, creds login) {
	defer func() {
		if c.src != nil {
			_ = c.src.Close()
		}
	}()
	backoff := retry.Backoff{Min: minAlignBackoff, Max: maxAlignBackoff}
	for ctx.Err() == nil {
		if !c.due() {
			_ = retry.Sleep(ctx, comparePollInterval)
			continue
		}
		if err := c.checkLag(ctx); err != nil {
			c.publish(false, err)
			_ = retry.Sleep(ctx, comparePollInterval)
			continue
		}
		var err error
		if c.src == nil {
			c.src, err = openImporterSource(ctx, creds)
		}
		if err == nil {
			err = c.compareOnce(ctx)
		}
		if err != nil && ctx.Err() == nil {
			c.f.o.Logger.Debug("rows not compared with the source server", telemetry.KeyError, err)
			c.publish(false, err)
			c.backOff(ctx, backoff.Next())
			continue
		}
		backoff.Reset()
	}
}

func openImporterSource(ctx context.Context, creds login) (*importer.Source, error) {
	c, err := creds.Config()
	if err != nil {
		return nil, err
	}
	return importer.OpenSource(ctx, c)
}

// due reports whether a comparison should run now. The first comparison runs immediately, and later
// ones run at the audit interval.
func (c *comparer) due() bool {
	status, o := c.compared(c.st), c.f.o.Audit()
	return c.recheckRequested() || c.urgent() || len(c.f.cutover.dueForRecopy(c.st)) > 0 ||
		(o.Enabled && status != nil && (status.Done.IsZero() || time.Since(status.Done) > o.Interval.D() || c.rows.Rows > 0))
}

// checkLag returns an error if this node's server is too far behind the source for a comparison of
// rows. A comparison holds back replication until the server has caught up, and gives up after
// alignTimeout. By measuring the lag first, checkLag avoids holding back replication for an attempt
// that would time out.
func (c *comparer) checkLag(ctx context.Context) error {
	if !c.r.lagWithin(alignTimeout / 2) {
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
		c.sent = nil
		if late < alignTimeout/2 {
			return nil
		}
	}
	return fmt.Errorf("the leader's server is %v behind the cluster's log", late.Round(time.Second/10))
}

// compareOnce compares rows in one pair of snapshots.
func (c *comparer) compareOnce(ctx context.Context) error {
	c.src.Select(c.st.Filter)
	if stale := c.f.cutover.dueForRecopy(c.st); len(stale) > 0 {
		return c.recopy(ctx, stale)
	}
	c.startPass()
	if c.running == nil && !c.r.readsCluster() {
		at := time.Now()
		activity, err := c.src.Activity(ctx, nil)
		if err != nil {
			return err
		}
		c.running = &baseline{activity, at}
	}
	v, end, err := c.alignSnapshots(ctx)
	c.r.barrier.release()
	if err != nil {
		return err
	}
	defer end()
	if err := c.rows.Recheck(ctx, v); err != nil {
		return err
	}
	c.publish(false, nil)
	c.finishRecheck()
	rate := c.f.o.Audit().Rate
	if c.compared(c.st).Done.IsZero() || c.urgent() {
		rate = max(rate, c.f.o.Audit().VerifyRate) // compare faster, because the cut-over waits for this comparison
	}
	more := true
	for began := time.Now(); more && time.Since(began) < maxSnapshotAge && !c.recheckRequested() && !c.outdated(); {
		chunkStart := time.Now()
		var rows int64
		if rows, more, err = c.rows.Next(ctx, v); err != nil {
			return err
		}
		c.publish(false, nil)
		_ = retry.Sleep(ctx, time.Duration(rows)*time.Second/time.Duration(max(rate, 1))-time.Since(chunkStart))
	}
	if more || c.rows.HasUnconfirmed() || ctx.Err() != nil {
		return nil // the comparison continues with the next pair of snapshots
	}
	marked, err := c.f.cutover.markDiffering(ctx, c.rows.Confirmed())
	if marked {
		<-ctx.Done() // marking a table for another copy restarts the stream, which cancels ctx
	} else if err == nil {
		c.finishPass()
	}
	return err
}

// finishPass publishes the result when all rows have been compared. It keeps the differences that
// were found, so that the next comparison checks them again.
func (c *comparer) finishPass() {
	c.publish(true, nil)
	if confirmed := c.rows.Confirmed(); len(confirmed) > 0 {
		c.f.o.Logger.Warn("rows differ from the source server", telemetry.KeyReason, confirmed[0].Report().Summary, telemetry.KeyCount, len(confirmed))
	} else {
		c.f.o.Logger.Info("all rows match the source server", telemetry.KeyCount, c.rows.Rows)
	}
	c.rows = importer.Comparison{Differ: c.rows.Confirmed()}
}

// alignSnapshots returns snapshots of the source server and of this node's server that contain the
// same transactions. To get them, it holds back replication by closing c.r.barrier. The caller must
// release the barrier, even after an error.
func (c *comparer) alignSnapshots(ctx context.Context) (importer.View, func(), error) {
	c.r.barrier.user.Lock()
	limited, cancel := context.WithTimeout(ctx, alignTimeout)
	defer cancel()
	c.r.barrier.set(true, binlogPos{})
	reader, at, closeSource, err := c.src.StartSnapshot(limited)
	if err != nil {
		return importer.View{}, nil, err
	}
	local, end, err := c.snapshotAt(limited, at)
	if err != nil {
		closeSource()
		return importer.View{}, nil, err
	}
	return importer.View{There: reader, Here: local, Source: c.src}, func() { end(); closeSource() }, nil
}

// snapshotAt starts a snapshot on this node's server at a position of the source.
func (c *comparer) snapshotAt(ctx context.Context, at importer.Position) (*sql.Conn, func(), error) {
	if err := c.applyThrough(ctx, at); err != nil {
		return nil, nil, err
	}
	return c.f.localSnapshot(ctx)
}

// applyThrough moves the closed barrier to a position, and waits until this node's server has applied the
// source's transactions up to there.
func (c *comparer) applyThrough(ctx context.Context, at importer.Position) error {
	last := binlogEnd{file: at.File, position: at.Offset}
	var err error
	if last.executed, err = gtid.ParseSet(at.GTIDs); err != nil {
		return err
	}
	c.r.barrier.set(true, binlogPos{file: at.File, position: at.Offset})
	if err := await(ctx, alignTimeout, func() bool { return c.f.logContains(c.st, last, c.r) }); err != nil {
		return err
	}
	if _, txns, at := c.r.feed.progress(); txns > 0 {
		if err := c.f.o.Journal.WaitThrough(ctx, at); err != nil {
			return err
		}
	}
	all := c.f.o.Journal.Executed()
	var queryErr error
	err = await(ctx, alignTimeout, func() bool {
		var have *gtid.Set
		have, queryErr = c.f.o.Server.Executed(ctx)
		return queryErr == nil && have.ContainsSet(all)
	})
	if err != nil {
		return fmt.Errorf("this node's server has not applied the log in time: %w", errors.Join(queryErr, err))
	}
	return nil
}

// localSnapshot starts a snapshot on this node's server, whose applier must be idle.
func (n *node) localSnapshot(ctx context.Context) (*sql.Conn, func(), error) {
	here, end, err := n.o.Server.Session(ctx)
	if err != nil {
		return nil, nil, err
	}
	if err := importer.StartReplicaSnapshot(ctx, here); err != nil {
		end()
		return nil, nil, err
	}
	return here, end, nil
}

// announcedDifferences returns the differing rows that an earlier leader has found and announced to
// the other members, if they concern the same source.
func (f *Replicator) announcedDifferences(st State) []api.RowDifference {
	for _, s := range f.announcements() {
		if s.Source == st.Addr() && s.Compared != nil && len(s.Compared.Differ) > 0 {
			return slices.Clone(s.Compared.Differences)
		}
	}
	return nil
}
