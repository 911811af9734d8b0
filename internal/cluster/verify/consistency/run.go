package consistency

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// roundTime is the target duration of one comparison round. Members keep a snapshot open for
	// the whole round, so this is also the target lifetime of those snapshots.
	roundTime = 2 * time.Second
	// runFailures is the number of consecutive failed comparison rounds after which a consistency
	// check is aborted.
	runFailures = 20
	runPause    = 500 * time.Millisecond
	// maxPause limits the rate-limiting pause between two steps of a check. The pause grows with
	// the number of rows read, so after a large chunk it could otherwise last hours.
	maxPause = 100 * time.Second
	// If there are more than manyTables tables, comparing their definitions can take a long time.
	// That comparison then gets the same extended timeout as a large chunk of rows.
	manyTables = 20_000
)

// checkRun is one comparison of a list of tables: either all tables, or some altered tables.
type checkRun struct {
	position
	a               *Checker
	n               uint64
	leader          paxos.Leadership
	began           time.Time // start time of the check, adjusted to include the time that earlier masters spent on it
	res             api.AuditResult
	missed          int                  // number of entries at the start of res.Skipped that were added by checkRun.miss
	rounds          int                  // number of rounds that compared chunks
	nodes           map[paxos.NodeID]int // number of rounds that each member took part in
	tables          []Table
	session         *reader // open during a step
	found           map[paxos.NodeID]*Verdict
	failures        int
	verifying       paxos.NodeID // the member whose new data is being verified; 0 means all verified members
	rechecks        paxos.NodeID // the member whose differing table is being compared again; 0 if this is not a recheck
	accept          []string     // see api.AuditRequest.AcceptMaster
	explainedTables []Table      // tables in which the followers have reported that the master's rows are correct; see ready.Explained
	rate            int          // rows per second that each member reads
	// noRetry makes checkRun.step return an error as soon as a comparison round fails, instead of
	// retrying the round. Callers that repeat a failed step themselves set noRetry.
	noRetry bool
	// afterStatement means that the chunks cover what a statement has just changed, which explains
	// any difference.
	afterStatement bool
	stored         bool // the members have stored a checkpoint of this check
	last           stepResult
}

// position is the point at which the next step of a check starts.
type position struct {
	ruleChunks []Chunk // accounts and definitions, still to be compared
	next       int     // index of the current table in checkRun.tables
	from       Cursor  // position within the current table
}

// stepResult describes one step of a check.
type stepResult struct {
	agreed    []paxos.NodeID // the members that were compared in all chunks, and need no further repair
	gap       string         // why a member is missing from the agreed list, if known
	rows      uint64         // the largest number of rows that a member read
	unmatched []Chunk        // chunks whose indexes could not be compared; see checkRun.unmatched
}

func (a *Checker) newRun(n uint64) *checkRun {
	return &checkRun{a: a, n: n, began: time.Now(), leader: a.o.Membership.Leadership(), nodes: map[paxos.NodeID]int{}, found: map[paxos.NodeID]*Verdict{}}
}

// runCheck runs a consistency check of all tables. If from is not nil, it resumes an interrupted
// check at that checkpoint. The check ends early if the leader changes.
func (a *Checker) runCheck(ctx context.Context, from *checkpoint, req api.AuditRequest) outcome {
	if a.o.State().Unverified {
		return outcome{err: api.Refused(problem.Unproved, "the master's own data is new and not verified yet",
			"retry when 'phxsql status' no longer reports this")}
	}
	p := a.newRun(a.passes.Add(1))
	p.accept = req.AcceptMaster
	p.acceptDisputed()
	err := p.run(ctx, from)
	if err != nil && p.stored && p.leads() && ctx.Err() == nil {
		a.o.Logger.Warn("audit interrupted", telemetry.KeyError, err, telemetry.KeyHint, api.AuditResumesHint)
		a.o.Record(events.Event{Kind: events.AuditInterrupted, Took: time.Since(p.began), Reason: err.Error()})
	}
	began := p.began
	p.noteMembers(a.withData())
	p.res.Took = api.Seconds(time.Since(began))
	p.reportVerdicts()
	if err == nil && from == nil {
		p.dropResolved()
	}
	if err == nil {
		exchange(ctx, a, callStore, checkpoint{At: time.Now(), Result: api.AuditResult{Took: p.res.Took}})
		a.o.Record(p.event())
		a.o.Logger.Info("audit done", telemetry.KeyCount, p.res.Rows, telemetry.KeyDuration, time.Since(began))
	}
	return outcome{p.res, err}
}

// event returns the cluster event that reports a completed check.
func (p *checkRun) event() events.Event {
	return events.Event{Kind: events.Audited, Took: time.Since(p.began), Reason: p.remark(), Audit: &events.Audit{
		Round: p.n, Tables: p.res.Tables, Rows: p.res.Rows, Nodes: p.res.Nodes, AllRows: p.missed == 0,
	}}
}

// remark returns the notes for the operator on a completed check.
func (p *checkRun) remark() string {
	var parts []string
	if len(p.res.Skipped) > 0 {
		parts = append(parts, Uncompared(p.res.Skipped))
	}
	for _, a := range p.res.Advice {
		parts = append(parts, a+" (hint: "+api.AdviceHintFor(a)+")")
	}
	return strings.Join(parts, "; ")
}

// Uncompared summarizes the reasons why data was not compared. The list of reasons must not be
// empty.
func Uncompared(reasons []string) string {
	if len(reasons) == 1 {
		return "not compared: " + reasons[0]
	}
	return fmt.Sprintf("not compared: %s (and %d more)", reasons[0], len(reasons)-1)
}

// list collects everything that a full consistency check compares: all tables, the accounts, and
// the object definitions.
func (p *checkRun) list(ctx context.Context) error {
	session, end, err := openReader(ctx, p.a.o.Server)
	if err != nil {
		return err
	}
	defer end()
	if p.tables, err = Tables(ctx, session); err != nil {
		return err
	}
	p.res.Tables = len(p.tables)
	p.ruleChunks, err = RuleChunks(ctx, session)
	for i := range p.ruleChunks {
		p.ruleChunks[i].Large = p.ruleChunks[i].Rule == objectRule && len(p.tables) > manyTables
	}
	return err
}

func (p *checkRun) run(ctx context.Context, from *checkpoint) error {
	if err := p.list(ctx); err != nil {
		return err
	}
	total, err := estimate(ctx, p.a.o.Server)
	if from != nil {
		p.resume(from)
		p.a.o.Logger.Info("audit resumed", telemetry.KeyName, from.From.Table.String(), telemetry.KeyCount, p.res.Rows)
	}
	defer p.a.progress.Store(nil)
	for stored := time.Now(); err == nil && !p.done(); {
		p.a.progress.Store(p.progress(total))
		if p.a.altered.awaited() { // yield to the comparison of altered tables, for which a switchover is waiting
			err = retry.Sleep(ctx, runPause)
			continue
		}
		began := time.Now()
		p.rate, _ = p.a.pacer.rates(p.a.o.Settings())
		if err = p.step(ctx); err != nil {
			break
		}
		p.reportFailed(time.Now())
		if c, ok := p.checkpoint(); ok && c.At.Sub(stored) >= checkpointEvery {
			exchange(ctx, p.a, callStore, c)
			stored, p.stored = c.At, true
		}
		err = retry.Sleep(ctx, p.pause(began))
	}
	return err
}

func (p *checkRun) done() bool { return len(p.ruleChunks) == 0 && p.next == len(p.tables) }

// step compares the next chunks of rows, and repairs those that differ. Several checks can be in
// progress at once, for example a full check and the comparison of an altered table. Their steps
// run one at a time.
func (p *checkRun) step(ctx context.Context) error {
	select {
	case p.a.stepLock <- struct{}{}:
		defer func() { <-p.a.stepLock }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := p.a.claims.admit(p, time.Now()); err != nil {
		return err
	}
	session, end, err := openReader(ctx, p.a.o.Server)
	if err != nil {
		return err
	}
	defer end()
	p.session, p.last = session, stepResult{}
	began := time.Now()
	first, _ := p.current()
	defer func() { p.a.claims.update(p, first, p.pause(began), time.Now()) }()
	c := &roundBuilder{checkRun: p, maxWork: p.a.pacer.beginStep()}
	p.a.prepareRound(ctx, request{}, p.verifying)
	// Skip the indexes if the tables are being compared because DDL has altered them. Only the row
	// values are in doubt then, and a switchover may be waiting for the result.
	c.indexes = !p.noRetry || p.rechecks != 0
	defer func() { p.a.pacer.endStep(began, time.Now(), c.work) }()
	before := p.position
	chunks, err := c.build(ctx)
	if err != nil {
		return err
	}
	if len(chunks) == 0 {
		p.last.agreed = p.a.withData()
		return nil
	}
	if !anyLarge(chunks) {
		return p.compareAll(ctx, chunks)
	}
	rows := p.res.Rows
	if err = p.compareLarge(ctx, chunks); errors.Is(err, errPreempted) {
		p.position = before
		p.res.Rows = rows
		p.last = stepResult{}
		return nil
	}
	return err
}

var errPreempted = errors.New("the comparison was interrupted by a switchover")

// compareLarge compares a chunk that can take a long time to read. It stops early if the leader
// changes. A full check also stops early, with errPreempted, if a switchover is waiting for
// recently altered tables to be compared.
func (p *checkRun) compareLarge(ctx context.Context, chunks []Chunk) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		for retry.Sleep(ctx, urgentRetry) == nil {
			if !p.leads() {
				cancel(peers.NotMaster())
			} else if !p.noRetry && p.a.altered.awaited() {
				cancel(errPreempted)
			}
		}
	}()
	err := p.compareAll(ctx, chunks)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// pause returns how long to wait after a step to stay within the rate.
func (p *checkRun) pause(began time.Time) time.Duration {
	return min(time.Duration(p.last.rows)*time.Second/time.Duration(max(p.rate, 1)), maxPause) - time.Since(began)
}

// compareAll compares chunks. A table's indexes cannot be compared while its rows differ. In that
// case, compareAll compares the indexes again after the rows have been repaired.
func (p *checkRun) compareAll(ctx context.Context, chunks []Chunk) error {
	err := p.compare(ctx, chunks)
	if again := p.last.unmatched; err == nil && len(again) > 0 {
		p.last.unmatched = nil
		err = p.compare(ctx, again)
		for _, chunk := range p.last.unmatched {
			p.miss(fmt.Sprintf("indexes of %v: its rows or its definition differ between members", chunk.Table))
		}
	}
	return err
}

// compare compares chunks on all members. Chunks that differ are compared a second time, at a later
// log position. Differences that appear both times are then repaired.
func (p *checkRun) compare(ctx context.Context, chunks []Chunk) error {
	first, err := p.compareOnce(ctx, chunks, false)
	if err != nil || len(first) == 0 {
		return err
	}
	var again []Chunk
	for i := range first {
		again = append(again, chunks[first[i].Chunk])
		first[i].Chunk = i
	}
	second, err := p.compareOnce(ctx, again, true)
	if err != nil {
		return err
	}
	first, advice := Advise(again, first, second)
	for _, d := range advice {
		p.advise(again[d.Chunk], &d)
	}
	if second, err = p.undisputed(again, first, second); err != nil {
		return err
	}
	verdicts := Confirm(again, first, second)
	p.announce(ctx, verdicts)
	for _, d := range second {
		for _, node := range d.Wrong {
			confirmed := func(f Difference) bool { return f.Chunk == d.Chunk && slices.Contains(f.Wrong, node) }
			if !again[d.Chunk].Advisory() && !slices.ContainsFunc(first, confirmed) {
				p.last.exclude(node, fmt.Sprintf("%v on node %d: a difference is not confirmed yet", again[d.Chunk].Table, node))
			}
		}
	}
	err = p.repair(ctx, verdicts)
	for _, v := range verdicts {
		if !p.noRetry && p.verifying == 0 && v.Failed == "" {
			p.a.altered.retry(v.deferred, time.Now())
		}
		if f := p.found[v.Node]; f != nil {
			f.add(v)
		} else {
			p.found[v.Node] = &v
		}
	}
	return err
}

// compareOnce compares chunks on all members. If a checksum cannot be computed, the chunk is
// retried a few times, because DDL or a lock may be the cause. Chunks that still have no checksum
// are reported.
func (p *checkRun) compareOnce(ctx context.Context, chunks []Chunk, check bool) ([]Difference, error) {
	results, err := p.roundWithRetries(ctx, Round{Confirm: check, Chunks: chunks})
	if err != nil {
		return nil, err
	}
	for range verifyRetries {
		at := unknown(chunks, results)
		if len(at) == 0 || p.noRetry {
			break
		}
		if err := retry.Sleep(ctx, runPause); err != nil {
			return nil, err
		}
		r := Round{Confirm: check}
		for _, i := range at {
			r.Chunks = append(r.Chunks, chunks[i])
		}
		repeated, err := p.roundWithRetries(ctx, r)
		if err != nil {
			return nil, err
		}
		merge(results, repeated, at)
	}
	if err := p.requireCompared(chunks, results); err != nil {
		return nil, err
	}
	p.noteGaps(chunks, results)
	p.last.note(chunks, results, check)
	if !check {
		p.count(chunks, results)
	}
	for _, chunk := range p.unmatched(chunks, results) {
		if !slices.ContainsFunc(p.last.unmatched, chunk.is) {
			p.last.unmatched = append(p.last.unmatched, chunk)
		}
	}
	return Judge(len(chunks), results, p.a.o.Self), nil
}

// roundWithRetries repeats a comparison round until the round succeeds, or until checkRun.failed aborts
// the check.
func (p *checkRun) roundWithRetries(ctx context.Context, r Round) ([]Result, error) {
	for {
		results, err := p.round(ctx, r)
		if err == nil {
			p.failures = 0
			return results, nil
		}
		if err := p.failed(ctx, err); err != nil {
			return nil, err
		}
	}
}

// failed records a failed round, and returns an error if the check must be aborted.
func (p *checkRun) failed(ctx context.Context, err error) error {
	if !p.leads() {
		return peers.NotMaster()
	}
	if p.noRetry {
		return err
	}
	limit := runFailures
	if p.verifying != 0 {
		limit = verifyRetries + 1
	}
	if p.failures++; p.failures >= limit {
		return fmt.Errorf("audit: a round failed %d times: %w", p.failures, err)
	}
	p.a.o.Logger.Debug("audit round failed", telemetry.KeyError, err)
	return retry.Sleep(ctx, runPause)
}

// leads reports whether this node may continue to run the check. The node must have been the leader
// without interruption since the check began. It must normally be the master too. There is one
// exception: a node with State.IsReference set may verify a member's new data, or compare a
// member's differing table again.
func (p *checkRun) leads() bool {
	s := p.a.o.State()
	return p.a.o.Membership.Leadership().Term == p.leader.Term && (s.Master || (s.IsReference && (p.verifying != 0 || p.rechecks != 0)))
}

// advise reports a difference to the operator as a warning only. No member is repaired or rebuilt
// because of it.
func (p *checkRun) advise(chunk Chunk, d *Difference) {
	what := fmt.Sprintf("%v of nodes %v differs from that of nodes %v: %s", chunk.Table, d.Wrong, d.Right, d.Place(chunk))
	p.res.Advice = append(p.res.Advice, what)
	details := []any{telemetry.KeyReason, what, telemetry.KeyHint, api.AdviceHintFor(what)}
	if chunk.Rule == histogramRule {
		p.a.o.Logger.Warn("histograms differ, but no member is considered inconsistent", details...)
		return
	}
	p.a.o.Logger.Warn("grants differ, but no member is considered inconsistent", details...)
}
