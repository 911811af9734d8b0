package consistency

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/release"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/rowdata"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// repairChunksPerRound limits how many chunks a member repairs in one round. The member's
	// replication is paused for the whole round.
	repairChunksPerRound = 20
	// repairTries is how many consecutive attempts at a repair may make no progress. After that,
	// the repair is postponed.
	repairTries = 4
	// splitFactor is the number of parts into which a chunk that is too large to repair is split.
	splitFactor = 16
)

// repair makes each differing member copy the master's rows for the chunks in which it differs. The
// outcome is recorded in that member's Verdict.
func (p *checkRun) repair(ctx context.Context, verdicts []Verdict) error {
	by := map[paxos.NodeID]*Verdict{}
	for i := range verdicts {
		by[verdicts[i].Node] = &verdicts[i]
	}
	queue := repairQueue{todo: planRepairs(verdicts, p.a.o.Peers.AtLeast(release.V5), time.Now()), noRetry: p.noRetry}
	for len(queue.todo) > 0 {
		batch := queue.batch()
		results, err := p.roundWithRetries(ctx, Round{Repair: true, Chunks: batch})
		if err != nil {
			return err
		}
		again, why, err := p.recordRepairs(ctx, batch, results, by)
		if err != nil {
			return err
		}
		switch queue.advance(again) {
		case proceed:
		case postponeBatch:
			p.postpone(batch, results, by, why)
		case pauseAndRetry:
			if err := retry.Sleep(ctx, runPause); err != nil {
				return err
			}
		}
	}
	return nil
}

// postpone records which members must repair chunks of the given batch later.
func (p *checkRun) postpone(batch []Chunk, results []Result, by map[paxos.NodeID]*Verdict, why string) {
	for node, v := range by {
		if tables := v.unrepaired(batch, results); len(tables) > 0 {
			v.deferred = append(v.deferred, tables...)
			p.last.exclude(node, why)
		}
	}
}

// recordRepairs records the members' results of one attempt to repair a batch of chunks. It returns the
// chunks that need another attempt, and the reason why one of them was not repaired.
func (p *checkRun) recordRepairs(ctx context.Context, batch []Chunk, results []Result, by map[paxos.NodeID]*Verdict) (again []Chunk, why string, err error) {
	attempt := repairAttempt{batch: batch, results: results, master: p.a.o.Self, now: time.Now(), by: by, found: p.found}
	for i, chunk := range batch {
		next := attempt.record(i)
		if next.why == "" {
			continue
		}
		why = next.why
		parts := []Chunk{chunk}
		if next.split {
			if parts, err = p.split(ctx, chunk); err != nil {
				return nil, "", err
			}
		}
		if len(parts) == 0 {
			attempt.failUnsplittable(i)
		}
		again = append(again, parts...)
	}
	return again, why, nil
}

// split divides a chunk into about n parts. It returns nil if that is not possible.
func split(ctx context.Context, s Session, chunk Chunk, n int) (parts []Chunk, err error) {
	d, err := describe(ctx, s, chunk.Table)
	if err != nil {
		return nil, err
	}
	ranges, err := d.Split(ctx, s, chunk.Range, n)
	for _, chunk.Range = range ranges {
		parts = append(parts, chunk)
	}
	return parts, err
}

// split divides a chunk into about splitFactor parts. If the table is locked, it returns the chunk
// undivided. A chunk of definitions or accounts has no parts.
func (p *checkRun) split(ctx context.Context, chunk Chunk) (parts []Chunk, err error) {
	if chunk.Rule != "" {
		return nil, nil
	}
	err = p.session.read(ctx, chunk.Table, func() (err error) {
		parts, err = split(ctx, p.session, chunk, splitFactor)
		return err
	})
	if errors.Is(err, errLocked) {
		return []Chunk{chunk}, nil
	}
	return parts, err
}

// add merges another verdict into v. The other verdict is a later result for the same member in the
// same check.
func (v *Verdict) add(o Verdict) {
	v.Where = append(v.Where, o.Where...)
	v.Outvoted = v.Outvoted || o.Outvoted
	v.Repaired = v.Repaired + o.Repaired
	v.deferred, v.Kept = append(v.deferred, o.deferred...), cmp.Or(o.Kept, v.Kept)
	if v.Failed == "" {
		v.Failed, v.failedAt = o.Failed, o.failedAt
	}
}

// repair runs on a member whose rows differ. It copies the master's rows for the chunks in r. The
// member's replication is paused meanwhile.
func (a *Checker) repair(ctx context.Context, r *Round, at logPosition) (res Result, err error) {
	began := time.Now()
	if err := at.await(ctx, a.o.Server); err != nil {
		return res, fmt.Errorf("repair rows: %w", err)
	}
	if err := at.check(ctx, a.o.Server); err != nil {
		return res, fmt.Errorf("repair rows: %w", err)
	}
	if time.Since(began) > repairBudget { // postpone the repair, because too little time is left; a timeout would wrongly suggest that the chunk is too large
		return allLater(r.Chunks, "it was catching up"), nil
	}
	until := time.Now().Add(repairBudget)
	err = a.o.Server.Repair(ctx, func(s *sql.Conn, storeRecovery func([]string) error) error {
		if err := table.Exec(ctx, s, markAsOwn, Settings, RepairSettings); err != nil {
			return fmt.Errorf("prepare repair: %w", err)
		}
		begin := func(t Table) error {
			return a.Eligibility.withdraw(ctx, finding{Table: t, Reason: "its repair has begun"})
		}
		guards := Safeguards{Begin: begin, Keep: a.Eligibility.overwritten.keep, StoreRecovery: storeRecovery}
		res, err = Repair(ctx, s, r.Chunks, remote{a, r}, until, guards)
		res.Kept = a.Eligibility.overwritten.file()
		return err
	})
	if errors.Is(err, sqladmin.ErrBusy) && res.Sums == nil {
		return allLater(r.Chunks, err.Error()), nil
	}
	if errors.Is(err, errTimeout) {
		err = nil
	}
	for i, done := range res.Repaired {
		if done.Rows > 0 {
			total := api.Repaired{Rows: done.Rows, Table: r.Chunks[i].Table.String(), At: time.Now().UTC()}
			if before := a.repaired.Load(); before != nil {
				total.Rows += before.Rows
			}
			a.repaired.Store(&total)
			a.o.Logger.Info("rows copied from the master",
				telemetry.KeyName, r.Chunks[i].Table.String(), telemetry.KeyCount, done.Rows, telemetry.KeyFile, res.Kept)
		}
	}
	return res, err
}

// allLater returns a result that postpones the repair of every chunk.
func allLater(chunks []Chunk, why string) Result {
	res := Result{Sums: slices.Repeat([]Sum{{Unknown: why}}, len(chunks)), Repaired: map[int]Repaired{}}
	for i := range chunks {
		res.Repaired[i] = Repaired{Later: why}
	}
	return res
}

// reportVerdicts reports the outcome of the check for each member whose rows differed. If a member
// was repaired or must be rebuilt, reportVerdicts adds this to the cluster's event history, which
// all members receive through the replicated log.
func (p *checkRun) reportVerdicts() {
	for _, v := range p.found {
		p.report(v)
	}
}

func (p *checkRun) report(v *Verdict) {
	differ := map[string]bool{}
	e := &events.Audit{Round: p.n, Rows: v.Repaired, Table: v.Where[0].Table.String(), Range: rowdata.Value(v.Place), Nodes: v.Right, PreviousRowsFile: v.Kept}
	for _, w := range v.Where {
		if t := w.Table.String(); !differ[t] {
			differ[t] = true
			e.Differ = append(e.Differ, t)
		}
	}
	p.recordVerdict(v, e)
}

// recordVerdict writes the outcome of a consistency check for one member to the event history. If
// the member's rows could not be repaired, the event is of kind Diverged, which makes that member
// rebuild its data.
func (p *checkRun) recordVerdict(v *Verdict, e *events.Audit) {
	ev := events.Event{Kind: events.Repaired, Peer: v.Node, Cause: events.CauseDiverged, Audit: e}
	log, hint := p.a.o.Logger.Warn, ""
	switch v.disposition() {
	case mustRebuild:
		ev.Kind = events.Diverged
		ev.Reason = fmt.Sprintf("rows of node %d differ from the master's, and they cannot be repaired: %s, %s; %s", v.Node, e.Table, e.Range, v.Failed)
		log, hint = p.a.o.Logger.Error, "the member is rebuilt, and its data is kept; see 'phxsql why'"
	case wasTransient:
		return
	case awaitsRepair:
		log("rows differ", telemetry.KeyMember, uint64(v.Node), telemetry.KeyReason, e.Table+", "+v.Place+": not repaired yet",
			telemetry.KeyHint, "the repair is retried automatically")
		p.res.Diverged = append(p.res.Diverged, api.AuditDivergence{Node: v.Node, Undecided: true, Tables: e.Differ, Where: string(e.Range)})
		return
	case wasRepaired:
		ev.Reason = fmt.Sprintf("node %d has repaired %d rows that differed from the master, in %s", v.Node, v.Repaired, strings.Join(e.Differ, ", "))
		if !slices.ContainsFunc(v.Where, Chunk.ofTable) {
			ev.Reason = fmt.Sprintf("node %d differed from the master in %s, and now has the master's definition", v.Node, v.Place)
		}
	}
	if v.Kept != "" {
		ev.Reason += "; its previous rows are in " + v.Kept
	}
	if v.Outvoted {
		ev.Reason += "; the followers agreed with each other, but DDL explains the difference or an operator has accepted the master's rows"
	}
	ev.Reason += "; " + api.RepairHint
	log("rows differ", telemetry.KeyMember, uint64(v.Node), telemetry.KeyReason, ev.Reason, telemetry.KeyHint, hint)
	p.a.o.Record(ev)
	p.res.Diverged = append(p.res.Diverged, api.AuditDivergence{Node: v.Node, Tables: e.Differ, Where: string(e.Range),
		Repaired: v.Repaired, Failed: v.Failed, PreviousRowsFile: v.Kept})
}
