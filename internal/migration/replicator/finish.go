package replicator

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/binlogserver"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// This file implements the cut-over on the leader. Each step is idempotent, so a new leader can
// continue where the previous leader stopped. Only the last step, cutover.conclude, cannot be
// undone.

const (
	// cutoverTimeout limits each wait during a cut-over, because writes are blocked meanwhile.
	cutoverTimeout = 30 * time.Second
	// idleTimeout limits how long a forced cut-over waits for the source to become idle. It applies
	// only if the cluster has not made the source read-only itself.
	idleTimeout = 10 * time.Second
)

// Ended describes the latest cut-over.
type Ended struct {
	Source string `json:"source"`
	// File and Position are the position in the cluster's binary log at which the transactions
	// after the cut-over begin.
	File     string    `json:"file"`
	Position uint64    `json:"position"`
	At       time.Time `json:"at"` // when writes stopped
	// GTIDs is the set of all transactions that the cluster had at the cut-over, including the
	// initial copy. The stored setting may hold a reference instead; see lastCutover.
	GTIDs   string        `json:"gtids"`
	Lost    string        `json:"lost,omitempty"`
	Notices []api.Problem `json:"notices,omitempty"`
}

// cutover checks and performs the cut-over on the leader.
type cutover struct {
	*node
	account             *sourceAccount
	comparison          *comparison
	mirror              *mirror
	progress            *progress
	status              func() *api.FollowStatus
	verifyAnchor        func(context.Context, State, *source) error
	checkNothingFollows func(context.Context, State, *source, binlogPos) error
	altered             alterations
	stream              atomic.Pointer[stream] // the latest stream; nil until this node has connected to the source

	mu        sync.Mutex
	demanded  time.Time // the cut-over requires a row comparison that started after this time
	requested time.Time // when a cut-over was last refused because the comparison was incomplete
	// An operator may have to request the cut-over several times. Requests at intervals of at most
	// attemptsWithin form a series. These fields hold the times of the first and the latest request
	// in the current series.
	firstAttempt, lastAttempt time.Time
}

// takeOver performs the cut-over: it stops writes on the source, waits until this node's server has
// applied the last transaction, and records the end of the import in the log. The leader's server
// is then promoted to master as usual. If the cut-over fails, takeOver only records the failure in
// the replicated log. The leader's next step then makes the source writable again; see
// cutover.release.
func (c *cutover) takeOver(ctx context.Context, st State, r *stream, src *source, done <-chan error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() { // cancel the cut-over if the import is aborted, so that the source becomes writable again at once
		if _, active, err := c.awaitState(ctx, func(st State) bool { return st.Aborting }); active && err == nil {
			cancel(errStateChanged)
		}
	}()
	last, stopped, err := c.drain(ctx, st, r, src, done)
	if err == nil {
		err = c.compareRemaining(ctx, st)
	}
	var h handover
	if err == nil {
		h, err = c.mirror.synchronize(ctx, st, stopped)
	}
	if err == nil && !st.Force {
		err = c.checkNothingFollows(ctx, st, src, last)
	}
	if err == nil && stopped && !r.readsCluster() {
		h.notices = append(h.notices, src.persistReadOnly(ctx, c.lockedAccounts())...)
	}
	if err == nil && st.Force && st.Primary { // stop the primary's writes before this cluster accepts any; conclude has a failed report repeated
		if c.report(ctx, src, binlogserver.StandbyPromoted) == nil {
			_, _ = c.progress.pollSource(ctx, src) // only for the list of lost transactions
		}
	}
	if err == nil && stopped && r.readsCluster() {
		var notices []api.Problem
		notices, err = supersedeOutcome(src.supersede(ctx), st.Force)
		h.notices = append(h.notices, notices...)
	}
	if err == nil {
		err = c.conclude(ctx, st, stopped, h, src.sourceAtCutover(ctx, st.Filter))
	}
	switch {
	case err == nil:
		return errStateChanged
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case isResumable(err, time.Since(st.Since)):
		return err
	}
	c.fail(ctx, err)
	return errors.Join(errStateChanged, err)
}

// drain waits until this node's server has applied everything that the source has committed. The
// first two results are those of awaitLastTransaction.
func (c *cutover) drain(ctx context.Context, st State, r *stream, src *source, done <-chan error) (last binlogPos, stopped bool, err error) {
	if last, stopped, err = c.awaitLastTransaction(ctx, st, r, src); err != nil {
		return last, false, err
	}
	_ = r.conn.Close()
	if err := <-done; errors.As(err, new(*pauseError)) {
		return last, false, err
	}
	if err := c.confirm(ctx, r.feed); err != nil {
		return last, false, err
	}
	if err := c.applyNow(ctx, cutoverTimeout, r.voidedAt); err != nil {
		return last, false, err
	}
	if stopped && !st.Force {
		if a, err := src.info(ctx); err != nil || !a.readOnly {
			return last, false, errors.Join(err, errors.New("the source did not stay read-only"))
		}
	}
	return last, stopped, nil
}

// awaitLastTransaction makes the source read-only, and waits until the cluster's log has the
// source's last transaction. It returns the position after that transaction, which a forced cut-over
// may not know, and whether the source has stopped accepting writes.
func (c *cutover) awaitLastTransaction(ctx context.Context, st State, r *stream, src *source) (last binlogPos, stopped bool, err error) {
	ctx, lost := context.WithCancelCause(ctx)
	defer lost(nil)
	defer context.AfterFunc(r.ended, func() { lost(context.Cause(r.ended)) })()
	// Use a new session, which has the privileges that the account was granted after a refusal.
	if err := c.account.withSource(st, func(src *source) error { return c.lockAccounts(ctx, st, src) }); err != nil && !st.Force {
		return last, false, err
	}
	if !st.ReadOnly {
		err = src.quiesce(ctx)
	}
	if st.Force && (st.ReadOnly || err != nil) { // in a forced cut-over, rely on the operator to have stopped the applications
		begun := time.Now()
		err := await(ctx, idleTimeout, func() bool { return r.idleSince(begun) })
		// Record the source's GTID set. If the source still accepts writes, the result of the
		// cut-over uses this set to report which transactions the cluster lacks.
		_, _ = c.progress.pollSource(ctx, src)
		a, queryErr := src.info(ctx)
		return last, queryErr == nil && a.readOnly, wrapWaitError(err)
	}
	if err != nil {
		return last, false, err
	}
	if err := c.verifyAnchor(ctx, st, src); errors.Is(err, errLogReset) {
		return last, false, hint.Add(err, recopyHint)
	} else if err != nil {
		return last, false, err
	}
	end, err := src.end(ctx)
	if err != nil {
		return last, false, err
	}
	err = await(ctx, cutoverTimeout, func() bool { return c.logContains(st, end, r) || c.voidedAt() != r.voidedAt })
	return end.pos(), true, wrapWaitError(err)
}

func wrapWaitError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("wait for the source's last transaction: %w", err)
}

// release makes the source writable again after a failed or aborted cut-over, and then clears
// State.Release.
func (c *cutover) release(ctx context.Context, st State) error {
	err := c.account.withSource(st, func(src *source) error {
		if !st.ReadOnly {
			if err := src.release(ctx, st); err != nil {
				return err
			}
		}
		return src.setLocks(ctx, c.lockedAccounts(), false)
	})
	if err != nil {
		return err
	}
	_, err = c.o.Change(ctx, func(now *journal.Settings) (entry.Change, error) {
		is, ok := ReadState(now)
		if !ok || !is.Release {
			return entry.Change{}, nil
		}
		is.Release, is.Locks = false, false
		change, err := stateKey.Change(systemAuthor, is)
		lockedKey.Unset(&change, now)
		return change, err
	})
	return err
}

// logContains reports whether the cluster's log holds all transactions up to the given position in
// the source's binary log.
func (n *node) logContains(st State, last binlogEnd, r *stream) bool {
	if st.byPosition() {
		file, pos := r.reached()
		return !last.pos().after(binlogPos{file: file, position: pos}) && r.feed.empty()
	}
	have, err := st.initial()
	if err != nil {
		return false
	}
	have.Union(historyOf(n.o.Journal).inEffect())
	return have.ContainsSet(last.executed)
}

// await polls until a condition is met.
func await(ctx context.Context, limit time.Duration, met func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if retry.Until(ctx, pollInterval, met) != nil {
		return context.Cause(ctx)
	}
	return nil
}

// truncateSet shortens a GTID set that is only displayed, so that it fits into a setting.
func truncateSet(set string) string {
	if len(set) > maxSetText {
		return set[:strings.LastIndexByte(set[:maxSetText], ',')+1] + "..."
	}
	return set
}

// conclude completes the cut-over by recording the end of the import in the log. The parameter
// complete is true if the cluster has every transaction of the source.
func (c *cutover) conclude(ctx context.Context, st State, complete bool, h handover, left sourceAtCutover) error {
	if err := c.canServe(); err != nil {
		return err
	}
	all, have := c.o.Journal.Executed(), historyOf(c.o.Journal).inEffect()
	if before, err := st.initial(); err == nil {
		all.Union(before)
		have.Union(before)
	}
	stored, err := storeSet(ctx, c.o.Change, all.String())
	if err != nil {
		return err
	}
	e := Ended{Source: st.Addr(), At: st.Since, GTIDs: stored, Notices: append(h.notices, st.Notices...)}
	if !complete {
		e.Lost, e.Notices = truncateSet(c.lost(st, have)), append(forcedNotices(st, c.progress.lastAnswer()), e.Notices...)
	}
	if b := c.o.Journal.Binlog(); len(b.Files) > 0 {
		last := b.Files[len(b.Files)-1]
		e.File, e.Position = journal.FileName(last.Number), last.Size
	}
	_, err = c.o.Change(ctx, func(now *journal.Settings) (entry.Change, error) {
		if is, ok := ReadState(now); !ok || !is.Finishing {
			return entry.Change{}, errStateChanged
		}
		change := endImport(systemAuthor, now)
		err := errors.Join(checkStored(now, stored), endedKey.Set(&change, e), h.apply(now, &change), recordCutover(c, st, left, now, &change))
		if st.Force {
			err = errors.Join(err, addFinalReport(&change, st, binlogserver.StandbyPromoted))
		}
		return change, err
	})
	if err == nil {
		c.o.Logger.Info("cut-over complete", telemetry.KeyAddr, st.Addr())
	}
	return err
}

// lost describes the transactions that were committed on the source, but are missing in the
// cluster. The description can be incomplete, because no member may have heard of the source's last
// transactions.
func (c *cutover) lost(st State, have *gtid.Set) string {
	s, _ := c.o.Journal.Settings()
	if st.byPosition() {
		return st.mark(s).unread(have)
	}
	known := c.o.Journal.Executed() // includes voided transactions
	c.progress.mu.Lock()
	known.Union(c.progress.known)
	c.progress.mu.Unlock()
	texts := []string{}
	for _, s := range c.announcements() {
		texts = append(texts, s.SourceGTIDs)
	}
	if p := paused(s); p != nil {
		texts = append(texts, p.GTID)
	}
	for _, text := range texts {
		if set, err := gtid.ParseSet(text); err == nil {
			known.Union(set)
		}
	}
	return missingFrom(have, known, journal.Voided(c.o.Journal), st.Own).String()
}

// fail records that a cut-over has failed. Replication then continues, and the source is made
// writable again.
func (c *cutover) fail(ctx context.Context, why error) {
	c.o.Logger.Warn("cut-over failed", telemetry.KeyReason, why)
	err := c.update(ctx, func(st *State) bool {
		was := st.Finishing
		st.failCutover(why)
		return was
	})
	if err != nil {
		c.o.Logger.Warn("failure of the cut-over not recorded", telemetry.KeyError, err)
	}
}

// checkDeadline marks the cut-over as failed if it has been running for longer than cutoverTimeout.
func (c *cutover) checkDeadline(ctx context.Context, st State, why error) {
	if st.Finishing && time.Since(st.Since) > cutoverTimeout {
		c.fail(ctx, why)
	}
}

// finishWithoutSource continues a cut-over while the source is unreachable.
func (c *cutover) finishWithoutSource(ctx context.Context, st State, epoch uint64, why error) {
	proceed, refusal := judgeUnreachable(st, time.Since(st.Since), why)
	if refusal != nil {
		c.fail(ctx, refusal)
	}
	if !proceed {
		return
	}
	voidedAt := c.voidedAt()
	err := c.o.Journal.Confirm(ctx, epoch, c.o.Journal.Through())
	if err == nil {
		err = c.applyNow(ctx, cutoverTimeout, voidedAt)
	}
	if err == nil {
		err = c.conclude(ctx, st, false, c.mirror.withoutSource(ctx), sourceAtCutover{Migrated: st.Filter})
	}
	if err != nil && !errors.Is(err, errStateChanged) && ctx.Err() == nil {
		c.fail(ctx, err)
	}
}

// finishPaused handles a cut-over while the import is paused at a transaction that cannot be
// applied. The cut-over proceeds only if it is forced and the source is unreachable. In all other
// cases, the operator can still resolve that transaction without losing data.
func (c *cutover) finishPaused(ctx context.Context, st State, epoch uint64, p *api.FollowPause) {
	if st.Force {
		if err := c.account.ping(ctx, st); err != nil {
			c.finishWithoutSource(ctx, st, epoch, err)
			return
		}
	}
	c.fail(ctx, errPaused(p))
}
