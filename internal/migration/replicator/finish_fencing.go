package replicator

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/migration/acl"
	"github.com/phxsql/phxsql/internal/migration/hosting"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// This file checks that writes on the source can be stopped. If the import's account may not set
// super_read_only, as on a hosted service, the operator stops them: with read_only, and by locking
// the accounts that it does not apply to.

// fencingInterval is the interval at which a waiting cut-over looks whether writes have stopped.
const fencingInterval = 200 * time.Millisecond

// promptDelay is how long a waiting cut-over polls before it tells the operator that something else remains to be done. It
// limits the rate of requests, each of which repeats the checks.
const promptDelay = time.Second

// awaitFencing calls checkFencing, and returns its error as a refusal. If the request says so, it
// first waits for up to readyTimeout for the operator to stop the writes, unless the operator has yet to learn what to do.
func (c *cutover) awaitFencing(ctx context.Context, st State, req api.FollowFinish) (f fencing, err error) {
	for began := time.Now(); ; {
		if f, err = c.checkFencing(ctx, st, req); err == nil || req.Force {
			f.readOnly = f.readOnly || err != nil // a forced cut-over leaves a source alone that it cannot make read-only
			return f, nil
		}
		if f.asksForLocks {
			if err := c.recordLockRequest(ctx); err != nil {
				return f, err
			}
		}
		switch refused, ok := errors.AsType[*api.Error](err); {
		case !ok:
			return f, api.Refused(problem.NotTakenOver, err.Error(), hint.Of(err))
		case !req.AwaitReadOnly:
			return f, refused
		case refused.Reason != req.Asked && time.Since(began) > promptDelay, time.Since(began) > readyTimeout || retry.Sleep(ctx, fencingInterval) != nil:
			return f, api.Refused(problem.SourceWritable, refused.Reason, refused.Hint)
		}
	}
}

// recordLockRequest sets State.LocksRequested.
func (c *cutover) recordLockRequest(ctx context.Context) error {
	if st, _ := c.state(); st.LocksRequested {
		return nil
	}
	return c.update(ctx, func(st *State) bool {
		st.LocksRequested = true
		return true
	})
}

// checkFencing checks that writes on the source have stopped, or that the cut-over can stop them.
func (c *cutover) checkFencing(ctx context.Context, st State, req api.FollowFinish) (f fencing, err error) {
	err = c.account.withSource(st, func(src *source) error {
		if err := src.checkSoleWriter(ctx); err != nil && !req.Force {
			return err
		}
		if _, err := c.accountsToLock(ctx, src, req.Accept); err != nil && !req.Force {
			return err
		}
		a, err := src.info(ctx)
		if f.readOnly, f.hadReadOnly = a.superRO, a.readOnly; err != nil || f.readOnly {
			return err
		}
		if f.hadPersisted, err = src.persistsReadOnly(ctx); err != nil {
			return err
		}
		r := c.stream.Load()
		switch err := src.mayQuiesce(ctx); {
		case wire.HasCode(err, wire.CodePrivilegeNeeded) && r != nil && r.readsCluster(): // its read-only mode applies to all accounts
			return f.judgeStopped(hosting.None, nil, req)
		case wire.HasCode(err, wire.CodePrivilegeNeeded):
			return src.checkStopped(ctx, &f, req, &c.mirror.writers)
		case err != nil:
			return readOnlyHint(err)
		case req.Force:
			return nil
		}
		return src.checkIdle(ctx)
	})
	return f, err
}

// checkStopped checks that the operator has stopped the writes on a source that the cut-over cannot
// make read-only itself, and records the result in f.
func (s *source) checkStopped(ctx context.Context, f *fencing, req api.FollowFinish, watch *acl.Watch) error {
	ctx, cancel := context.WithTimeout(ctx, mirrorTimeout)
	defer cancel()
	service, err := hosting.Detect(ctx, s.db)
	if err != nil {
		return err
	}
	writers, err := importer.ExemptWriters(ctx, s.db, service, watch)
	if err != nil {
		return err
	}
	return f.judgeStopped(service, writers, req)
}

// writesStopped reports whether the source is read-only already.
func (c *cutover) writesStopped(ctx context.Context, st State) bool {
	var a sourceInfo
	err := c.account.withSource(st, func(src *source) (err error) {
		a, err = src.info(ctx)
		return err
	})
	return err == nil && a.readOnly
}

// needsNewComparison reports whether rows must be compared again because the source may have
// changed them without logging. If its writes have already stopped, a new comparison would extend
// the outage. It is then omitted if the source's statistics rule such changes out.
func (c *cutover) needsNewComparison(ctx context.Context, st State, accept []string) bool {
	if c.stream.Load().readsCluster() || slices.Contains(accept, acceptEarlierComparison) {
		return false
	}
	if c.comparison.coveredBaseline(st) == nil || c.comparison.urgent() || !c.writesStopped(ctx, st) {
		return true
	}
	if slices.Contains(accept, problem.UnloggedWrites) { // the statistics are known to be inconclusive
		return true
	}
	s, err := c.findUnlogged(ctx, st, accept)
	return err != nil || s.refusal() != nil || len(s.unchecked) > 0
}
