package replicator

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// masterTimeout is how long to wait for a master after the import has ended.
	masterTimeout = 2 * time.Minute
	// maxUnapplied and maxLag limit how far the cluster may be behind when a cut-over starts, as a
	// number of transactions and as a duration. Writes are blocked until the cluster has caught up.
	maxUnapplied = 5000
	maxLag       = 10 * time.Second
	// readyTimeout is the time limit for each wait in the checks that precede a cut-over. The
	// source is still writable during these checks.
	readyTimeout = 10 * time.Second
	// fewRows is the number of rows that can be compared in about a second.
	fewRows = 100_000
	// repeatedWithin is how soon the operator must repeat a cut-over request that was refused
	// because the comparison of rows was incomplete. Within this time, the new request keeps
	// waiting for the same comparison instead of requiring a later one.
	repeatedWithin = 15 * time.Second
	// attemptsWithin is the maximum interval between two cut-over requests that can share a
	// comparison of all rows. An operator who corrects the cause of a refusal within this time need
	// not wait for another comparison.
	attemptsWithin = 10 * time.Minute
	// acceptEarlierComparison is a name that the operator can pass to --accept. It lets the
	// cut-over rely on a comparison that began before the first cut-over request.
	acceptEarlierComparison = "earlier_comparison"
)

// FinishFollow performs the cut-over.
func (f *Replicator) FinishFollow(ctx context.Context, req api.FollowFinish) (api.FollowResult, error) {
	if err := callLeader(ctx, f.node, callFinish, req); err != nil {
		return api.FollowResult{}, err
	}
	st, active, err := f.awaitState(ctx, func(st State) bool { return !st.Finishing })
	if err != nil {
		return api.FollowResult{}, err
	}
	if active {
		// Wait until the source is writable again. If it stays read-only, the status reports the problem.
		_ = await(ctx, readyTimeout, func() bool { st, _ := f.state(); return !st.Release })
		return api.FollowResult{}, st.refusal()
	}
	if err := f.awaitMaster(ctx); err != nil {
		return api.FollowResult{}, err
	}
	res := f.ended()
	if res == nil || res.At.Before(st.Since) {
		return api.FollowResult{}, errNotReplicating
	}
	res.Pause = api.Seconds(time.Since(res.At))
	f.mirror.awaitEvents(ctx)
	return *res, nil
}

// onFinish records in the log that the cut-over has begun. The current leader then performs it.
func (c *cutover) onFinish(ctx context.Context, _ paxos.NodeID, req api.FollowFinish) (paxos.Instance, error) {
	st, ok := c.state()
	switch {
	case !ok:
		return 0, errNotReplicating
	case st.isRepeated(req):
		return st.at, nil
	}
	var notices []api.Problem
	if !req.Force {
		var err error
		if notices, err = c.check(ctx, st, req.Accept); err != nil {
			return 0, err
		}
	} else {
		notices = staleNotices(st)
	}
	found, err := c.awaitFencing(ctx, st, req)
	if err != nil {
		return 0, err
	}
	notices = append(notices, found.notices...)
	return c.change(ctx, func(now *journal.Settings) (entry.Change, error) {
		cur, ok := ReadState(now)
		if !ok || cur.Aborting {
			return entry.Change{}, errNotReplicating
		}
		cur.beginCutover(req, found, notices, time.Now().UTC())
		return stateKey.Change(req.By, cur)
	})
}

// check runs the checks that precede a cut-over, while the source stays writable. It returns
// notices about the mismatches that the operator has accepted.
func (c *cutover) check(ctx context.Context, st State, accept []string) ([]api.Problem, error) {
	err := c.account.withSource(st, func(src *source) error { return c.verifyAnchor(ctx, st, src) })
	if errors.Is(err, errLogReset) { // other errors are ignored here, because checkReady reports an unreachable source
		return nil, api.Refused(problem.SourceReset, err.Error(), recopyHint)
	}
	if err := c.checkReady(ctx); err != nil {
		return nil, err
	}
	if comparesRows(accept) {
		if err := c.requireComparison(ctx, st, accept); err != nil {
			return nil, err
		}
	}
	if await(ctx, readyTimeout, func() bool { st, _ = c.state(); return len(c.dueForRecopy(st)) == 0 }) != nil {
		return nil, errRecopying
	}
	if p := c.paused(); p != nil {
		return nil, errPaused(p)
	}
	rows, err := c.checkRows(ctx, st, accept)
	if err != nil {
		return nil, err
	}
	if err := c.mirror.checkAccounts(ctx, st, accept); err != nil {
		return nil, err
	}
	if err := c.checkRoot(ctx, st, accept); err != nil {
		return nil, err
	}
	definitions, err := c.checkDefinitions(ctx, st, accept)
	if err != nil {
		return nil, err
	}
	options, err := c.checkSettings(ctx, st, accept)
	if err != nil {
		return nil, err
	}
	unlogged, err := c.checkUnlogged(ctx, st, accept)
	return slices.Concat(rows, definitions, options, unlogged), err
}

// checkReady refuses a cut-over that would fail or would keep clients waiting.
func (c *cutover) checkReady(ctx context.Context) error {
	err := await(ctx, readyTimeout, func() bool { now := c.status(); return now == nil || now.Connected || c.paused() != nil })
	if err == nil && c.o.Behind() <= maxUnapplied {
		err = c.awaitApplied(ctx, readyTimeout, c.voidedAt())
	}
	if err := judgeReadiness(c.status(), c.paused(), err == nil); err != nil {
		return err
	}
	return c.canServe()
}

// comparisonStart determines how recent a comparison of all rows must be for a cut-over request
// that arrives now. It returns the earliest acceptable start time of the comparison:
//
//   - The comparison must start after the last DDL statement on a table.
//   - If the source can change rows without logging them, as a plain MySQL server can, the
//     comparison must also start after the operator's first cut-over request; see attemptsWithin.
//   - If the source has fewer than fewRows rows, comparing is cheap, so the comparison must start
//     after this request.
//
// There is one exception, which keeps continual DDL from postponing the cut-over forever. If a
// request was refused because the comparison was incomplete, a prompt repetition (see
// repeatedWithin) gets the same start time as that request.
func (c *cutover) comparisonStart(now time.Time, status *api.FollowCompared, mayBeUnlogged bool) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now.Sub(c.lastAttempt) > attemptsWithin {
		c.firstAttempt = now
	}
	c.lastAttempt = now
	if now.Sub(c.requested) <= repeatedWithin {
		return c.demanded
	}
	switch c.demanded = c.altered.last(); {
	case status != nil && !status.Done.IsZero() && status.RowsTotal < fewRows:
		c.demanded = now
	case mayBeUnlogged && c.firstAttempt.After(c.demanded):
		c.demanded = c.firstAttempt
	}
	return c.demanded
}

// requireComparison waits for a complete comparison of all rows, and refuses the cut-over if no
// comparison finishes in time.
func (c *cutover) requireComparison(ctx context.Context, st State, accept []string) error {
	mayBeUnlogged := c.needsNewComparison(ctx, st, accept)
	since := c.comparisonStart(time.Now(), c.comparison.compared(st), mayBeUnlogged)
	c.comparison.demand(since)
	err := await(ctx, readyTimeout, func() bool {
		// Read the state again, because the comparison restarts whenever the list of tables to copy
		// again (State.Stale) changes.
		now, _ := c.state()
		return (c.comparison.coveredFrom(now).After(since) && len(c.dueForRecopy(now)) == 0) || c.paused() != nil
	})
	c.mu.Lock()
	defer c.mu.Unlock()
	c.requested = (time.Time{})
	if err == nil {
		return nil
	}
	c.requested = time.Now()
	return api.Refused(api.NotCompared, "the comparison of all rows with the source is not complete",
		"repeat the command, or cut over without it: 'phxsql import finish --accept "+api.NotCompared+"'")
}
