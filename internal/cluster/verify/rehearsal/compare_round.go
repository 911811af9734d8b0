package rehearsal

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/client"
)

// roundRun is a round in progress. It first runs and explains queries in the snapshots. It then ends the
// snapshots and prepares the other statements, which the server refuses to do in a read-only transaction.
type roundRun struct {
	ctx                 context.Context //nolint:containedctx // the value lives for one call of Run
	limits              Limits
	baseline, candidate *sideSession
	catalog             *namedSources
	changes             uint64 // the baseline's count of DDL after the last check
}

func newRoundRun(ctx context.Context, round *Round, limits Limits, catalog *namedSources) *roundRun {
	now := time.Now()
	return &roundRun{
		ctx: ctx, limits: limits, catalog: catalog,
		baseline:  &sideSession{Side: round.Baseline, ctx: ctx, name: "baseline", limits: limits, now: now},
		candidate: &sideSession{Side: round.Candidate, ctx: ctx, name: "candidate", limits: limits, now: now},
	}
}

// sameOptimizer reports whether the servers would choose the same plans if they had the same statistics.
func (r *roundRun) sameOptimizer() bool {
	return r.baseline.version == r.candidate.version && r.baseline.switches == r.candidate.switches
}

// run checks samples from the beginning of the batch. It returns the checks that have an outcome, even if it
// fails.
func (r *roundRun) run(batch []*queuedSample) ([]*sampleCheck, error) {
	if err := errors.Join(r.baseline.begin(), r.candidate.begin()); err != nil {
		return nil, err
	}
	if err := r.catalog.refresh(r.baseline); err != nil {
		return nil, err
	}
	checks, err := r.checkAll(batch)
	if r.ctx.Err() != nil {
		return nil, r.ctx.Err()
	}
	var failed error
	if r.changes, failed = r.baseline.count(tableChanges...); failed != nil {
		return nil, errors.Join(err, failed)
	}
	return checks, err
}

func (r *roundRun) checkAll(batch []*queuedSample) (done []*sampleCheck, err error) {
	var unprepared []*sampleCheck
	end := time.Now().Add(roundLength)
	for _, q := range batch {
		c := newSampleCheck(r, q)
		if err := c.inSnapshots(); err != nil {
			return append(done, c.endedBy(err)), err
		}
		if c.needsPrepare {
			unprepared = append(unprepared, c)
		} else {
			done = append(done, c)
		}
		if time.Now().After(end) {
			break
		}
	}
	if err := errors.Join(r.baseline.leaveSnapshot(), r.candidate.leaveSnapshot()); err != nil {
		return done, err
	}
	end = time.Now().Add(roundLength)
	for _, c := range unprepared {
		if err := c.prepare(); err != nil {
			return append(done, c.endedBy(err)), err
		}
		done = append(done, c)
		if time.Now().After(end) {
			break
		}
	}
	return done, nil
}

// endedBy replaces the outcome of a check that has ended the round.
func (c *sampleCheck) endedBy(err error) *sampleCheck {
	c.checkOutcome = checkOutcome{depth: api.DepthUnchecked, reason: whyLost, repeat: true}
	if errors.Is(err, client.ErrProtocol) { // a row has 16 MiB or more
		c.reason, c.repeat = whyTooLarge, false
	}
	return c
}

// onBoth calls f for the baseline and, unless it has failed there, for the candidate. The candidate's response
// is successful only if both are.
func (r *roundRun) onBoth(f func(*sideSession) (*response, error)) (out both[*response], err error) {
	if out.baseline, err = f(r.baseline); err != nil {
		return out, fmt.Errorf("check a statement on the baseline: %w", err)
	}
	if !out.baseline.ok() && !out.baseline.exceedsLimit() {
		out.candidate = out.baseline
		return out, nil
	}
	if out.candidate, err = f(r.candidate); err != nil {
		return out, fmt.Errorf("check a statement on the candidate: %w", err)
	}
	if !out.baseline.ok() && out.candidate.ok() {
		out.candidate = out.baseline
	}
	return out, nil
}
