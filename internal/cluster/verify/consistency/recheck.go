package consistency

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// A member whose table differs from the master's returns to service only after a recheck: a
// comparison of the whole table in which nothing had to be repaired. The member itself requests
// each step, so the recheck continues under any master and after a restart. All members take part
// in the comparisons. Rows that still differ are repaired, and the recheck then starts again.

const (
	recheckPoll     = 50 * time.Millisecond
	recheckRetryMax = 2 * time.Second
	// claimGrace is how long a table stays reserved for a comparison after the next step of that
	// comparison was due. While the table is reserved, requests of other members to compare it must
	// wait; see the type claims.
	claimGrace = 3 * time.Second
	// failedReportDelay is how long a check of all tables waits before it reports that a member
	// needs a rebuild. During the delay, the check can find further rows in which that member
	// differs.
	failedReportDelay = 30 * time.Second
)

// recheck tracks this member's progress in comparing a differing table again.
type recheck struct {
	finding
	from *Cursor // where to continue; nil starts at the beginning
}

// serveRechecks runs until ctx ends. While this member has tables that differed from the master's,
// it asks the master to compare them again, so that the member can return to service.
func (e *Eligibility) serveRechecks(ctx context.Context) {
	var r *recheck
	var budget recheckBudget
	backoff := retry.Backoff{Min: recheckPoll, Max: recheckRetryMax}
	phase := retry.NewPhase()
	for pause := time.Duration(0); retry.Sleep(ctx, pause) == nil; {
		pause = recheckPoll
		e.resolveDisputes(ctx)
		if e.findings.save() != nil { // save the findings here, because some callers that change them must not block on the disk
			pause = recheckRetryMax
		}
		list, s := e.findings.where(differs), e.a.o.State()
		if len(list) == 0 {
			r, pause = nil, phase.UntilTick(2*recheckPoll)
			budget = recheckBudget{}
			e.recheckWaits.Store(nil)
		}
		if len(list) == 0 || s.Unverified || s.Unable != "" {
			continue
		}
		if err := budget.admit(time.Now()); err != nil {
			e.recheckWaits.Store(new(err.Error()))
			continue
		}
		if r == nil || !slices.ContainsFunc(list, func(f finding) bool { return f.Table == r.Table }) {
			r = &recheck{finding: list[0]}
		}
		done, err := e.recheckStep(ctx, r)
		if err != nil {
			e.recheckWaits.Store(new(err.Error()))
			pause = backoff.Next()
			continue
		}
		e.recheckWaits.Store(nil)
		backoff.Reset()
		pause = 0
		if done {
			e.rechecked(r.finding)
			differsAgain := slices.ContainsFunc(e.findings.where(differs), func(f finding) bool { return f.Table == r.Table })
			budget.note(!differsAgain, time.Now())
			r = nil
		}
	}
}

// RecheckWaits returns the reason why the repair of this member is stalled, or "" if it is not
// stalled.
func (e *Eligibility) RecheckWaits() string {
	if why := e.recheckWaits.Load(); why != nil {
		return *why
	}
	return ""
}

// recheckStep asks the master to compare the next rows, and reports whether the recheck is
// complete.
func (e *Eligibility) recheckStep(ctx context.Context, r *recheck) (done bool, err error) {
	master := e.a.o.Membership.Leadership().Leader
	if master == 0 || master == e.a.o.Self {
		return false, errors.New("no master is serving")
	}
	if r.from == nil && r.Table != allTables {
		r.from = &Cursor{Table: r.Table}
	}
	ans, err := verify(ctx, e.a.o.Peers, master, VerifyRequest{From: r.from, Recheck: &r.Table})
	switch {
	case err != nil:
		return false, err
	case ans.Differs != "":
		e.a.o.Rebuild("its rows differ from the master's and cannot be repaired: " + ans.Differs)
		return false, errors.New("it must be rebuilt")
	case ans.Missing:
		e.findings.add(finding{Table: allTables, Reason: r.name() + " differed and was dropped or renamed", Explained: r.Explained})
		return true, nil
	case ans.Repaired:
		e.findings.add(r.finding) // record the difference, in case the master's notification was lost
	case !isGhost(r.Table) && omits(ans.Skipped, r.Table):
		return false, errors.New(Uncompared(ans.Skipped))
	}
	r.from = ans.Next
	return ans.Next == nil || (r.Table != allTables && ans.Next.Table != r.Table), nil
}

// rechecked is called when a table that differed from the master's has been compared again and now
// matches. The parameter f describes the earlier difference. rechecked forgets f, unless a new
// difference has been found in the same table meanwhile. If no differing table remains, the member
// returns to service.
func (e *Eligibility) rechecked(f finding) {
	same := func(now finding) bool { return now.Table == f.Table && now.version == f.version }
	if len(e.findings.remove(same)) == 0 || len(e.findings.where(differs)) > 0 {
		return
	}
	reason := "its tables have been compared again in full, and match the master's"
	if path := e.overwritten.finish(); path != "" {
		reason += "; the rows that the repair replaced are in " + path
	}
	e.a.o.Logger.Info("member is back in service", telemetry.KeyReason, reason)
	e.a.o.Record(events.Event{Kind: events.Eligible, Reason: reason})
	_ = e.a.o.Enforce(e.a.running) // fails only if the node is stopping
}

// recheckStep runs on the master, and compares the next part of a table that differed earlier. The
// parameter from is the member that has requested the comparison.
func (p *checkRun) recheckStep(ctx context.Context, from paxos.NodeID, req VerifyRequest) (VerifyAnswer, error) {
	a, ans := p.a, VerifyAnswer{}
	_, p.rate = a.pacer.rates(a.o.Settings())
	p.rechecks, p.noRetry = from, true
	if err := p.listToRecheck(ctx, *req.Recheck, req.From); err != nil {
		return ans, err
	}
	if p.done() {
		ans.Missing = req.From != nil && *req.Recheck != allTables
		return ans, nil
	}
	began := time.Now()
	err := p.step(ctx)
	for _, v := range p.found {
		if v.Failed != "" {
			p.report(v)
		}
	}
	v := p.found[from]
	switch {
	case err != nil:
		return ans, err
	case v != nil && v.Failed != "":
		ans.Differs = v.Failed
		return ans, nil
	case !slices.Contains(p.last.agreed, from) || !slices.Contains(p.last.agreed, a.o.Self):
		return ans, fmt.Errorf("compare rows: %s", p.last.why())
	}
	ans.Rows, ans.Repaired = p.res.Rows, v != nil
	if p.next < len(p.tables) {
		p.from.Table = p.tables[p.next]
		ans.Next = &p.from
	}
	return ans, retry.Sleep(ctx, p.pause(began))
}

func (s *stepResult) why() string {
	if s.gap == "" {
		return "the member did not take part"
	}
	return s.gap
}

// listToRecheck prepares the comparison of the next part of table t, which has differed before. If
// the table no longer exists, p is left with nothing to compare.
func (p *checkRun) listToRecheck(ctx context.Context, t Table, from *Cursor) error {
	if t == allTables {
		err := p.listToVerify(ctx, from)
		p.ruleChunks = nil // differences in accounts and definitions are recorded as separate findings
		return err
	}
	if from != nil && from.After != nil {
		if found, err := p.exists(ctx, t); err != nil || found {
			p.tables, p.from = []Table{t}, *from
			return err
		}
	}
	if err := p.list(ctx); err != nil {
		return err
	}
	p.tables = slices.DeleteFunc(p.tables, func(o Table) bool { return o != t })
	p.ruleChunks = slices.DeleteFunc(p.ruleChunks, func(chunk Chunk) bool { return chunk.Table != t })
	if from != nil {
		p.from = *from
	}
	return nil
}

// exists reports whether the given table exists on the master. It avoids listing all tables.
func (p *checkRun) exists(ctx context.Context, t Table) (bool, error) {
	session, end, err := openReader(ctx, p.a.o.Server)
	if err != nil {
		return false, err
	}
	defer end()
	d, err := describe(ctx, session, t)
	return len(d.Columns) > 0, err
}

// claims keeps the master from comparing the same table twice at the same time. It is safe for
// concurrent use.
//
// A member can request a recheck, which compares one of its differing tables again. The recheck
// must wait while another comparison has claimed (reserved) the table or the member. Claims are
// made in three cases:
//
//   - A comparison that has found differences claims its current table.
//   - A comparison claims each member that it is about to report for a rebuild.
//   - A recheck claims its own table. Members are therefore rechecked one at a time, so that the
//     first of them returns to service sooner.
type claims struct {
	mu      sync.Mutex
	tables  map[Table]claim
	members map[paxos.NodeID]time.Time
}

type claim struct {
	by    paxos.NodeID // the member whose recheck holds the claim; 0 if another kind of check holds it
	until time.Time
}

// admit returns an error if a member's request to compare a table again must wait, because another
// comparison has claimed that table or that member.
func (c *claims) admit(p *checkRun, now time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p.rechecks == 0 {
		return nil
	}
	if now.Before(c.members[p.rechecks]) {
		return errors.New("a running check has found that it must be rebuilt")
	}
	t, _ := p.current()
	if held := c.tables[t]; held.by != p.rechecks && now.Before(held.until) {
		return fmt.Errorf("%v is being compared for another check or member", t)
	}
	return nil
}

// update renews or releases the tables and members that the check p has reserved. It runs after
// each step. The parameter began is the table in which the step started.
func (c *claims) update(p *checkRun, began Table, pause time.Duration, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.tables == nil {
		c.tables, c.members = map[Table]claim{}, map[paxos.NodeID]time.Time{}
	}
	for t, held := range c.tables {
		if (t == began && held.by == p.rechecks) || now.After(held.until) {
			delete(c.tables, t)
		}
	}
	t, within := p.current()
	until, repairs := now.Add(max(pause, 0)+claimGrace), false
	for node, v := range p.found {
		repairs = repairs || v.differsIn(t)
		if v.Failed != "" && p.rechecks == 0 {
			c.members[node] = until
		}
	}
	if within && p.verifying == 0 && (repairs || slices.Contains(p.last.agreed, p.rechecks)) {
		c.tables[t] = claim{p.rechecks, until}
	}
}

// current returns the table of the next step, and whether a part of that table has already been
// compared.
func (p *checkRun) current() (t Table, within bool) {
	if p.next >= len(p.tables) {
		return Table{}, false
	}
	return p.tables[p.next], p.from.After != nil
}

// reportFailed reports each member whose repair failed more than failedReportDelay ago. The report
// causes the member to be rebuilt.
func (p *checkRun) reportFailed(now time.Time) {
	for node, v := range p.found {
		if v.Failed != "" && now.Sub(v.failedAt) > failedReportDelay {
			p.report(v)
			delete(p.found, node)
		}
	}
}
