package rehearsal

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/rowdata"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// sampleCheck is the check of one sample in one round. Its methods return an error only if the round must end.
type sampleCheck struct {
	*queuedSample
	checkOutcome
	round        *roundRun
	use          proxy.Use // at most what the sample allows
	mode         sqltext.Mode
	tokens       sqltext.Tokens
	traits       queryTraits
	needsPrepare bool
	ranInPart    bool // what has run lacks a clause of it, or the values of its session's variables
	// samePlan is set if the plans are known to be equal, and byChance if they differ only because of statistics.
	samePlan, byChance bool
	// readsOtherRows is set if equal builds may evaluate expressions for other rows, and so raise other conditions.
	readsOtherRows bool
}

type checkOutcome struct {
	depth         api.RehearsalDepth
	reason        string // why the depth is not greater
	repeat        bool   // the obstacle may be gone in another round
	undetermined  bool   // the results differ, but the statement allows that
	open          bool   // the reason leaves in doubt whether the statement succeeds on the candidate
	baselineError uint16
	failedOnce    string // describes an error of the candidate that is not a difference
	differences   []api.RehearsalDifference
	otherPlan     *api.RehearsalDifference
	times         both[time.Duration]
}

func newSampleCheck(r *roundRun, q *queuedSample) *sampleCheck {
	return &sampleCheck{queuedSample: q, round: r, use: q.Use, checkOutcome: checkOutcome{depth: api.DepthUnchecked, reason: q.Why}}
}

// maxShown limits the length of a row, a message or a plan in a report.
const maxShown = 500

func newDifference(kind api.RehearsalDifferenceKind, summary string, shown both[string]) api.RehearsalDifference {
	value := func(text string) rowdata.Value {
		return rowdata.Value(strings.ToValidUTF8(display.Clip(text, maxShown), "?"))
	}
	return api.RehearsalDifference{Kind: kind, Summary: summary, Baseline: value(shown.baseline), Candidate: value(shown.candidate)}
}

func (c *sampleCheck) differs(kind api.RehearsalDifferenceKind, summary string, shown both[string]) {
	c.differences = append(c.differences, newDifference(kind, summary, shown))
}

// query returns the sample with another text that has the same parameters.
func (c *sampleCheck) query(text string) sideQuery {
	return sideQuery{text: text, prepared: c.Prepared, params: c.Params}
}

func (c *sampleCheck) executeOnBoth(q sideQuery) (both[*response], error) {
	return c.round.onBoth(func(s *sideSession) (*response, error) { return s.execute(q) })
}

// adopt gives both sessions the sample's database and settings.
func (c *sampleCheck) adopt() (ok bool, err error) {
	got, err := c.round.onBoth(func(s *sideSession) (*response, error) { return s.adopt(c.of.schema, c.Settings) })
	c.mode = c.round.baseline.mode
	return err == nil && c.succeeded(got, "the default database or a session setting"), err
}

// inSnapshots does the part of the check that reads data. It sets needsPrepare if there is another part.
func (c *sampleCheck) inSnapshots() error {
	if c.use != proxy.Run && c.use != proxy.RunOnly && c.use != proxy.Explain {
		c.needsPrepare = true
		return nil
	}
	if ok, err := c.adopt(); !ok {
		return err
	}
	c.tokens = sqltext.Tokenize(string(c.Text), c.mode)
	for c.tokens.Is(len(c.tokens)-1, ";") {
		c.tokens = c.tokens[:len(c.tokens)-1]
	}
	c.traits = c.round.catalog.traitsOf(c.of.schema, c.tokens)
	if c.traits.unsafe != "" {
		c.use, c.reason = proxy.Prepare, c.traits.unsafe
		c.needsPrepare = true
		return nil
	}
	if c.use == proxy.Run && c.traits.varies {
		c.use, c.reason = proxy.RunOnly, whyViewVaries
	}
	c.ranInPart = slices.ContainsFunc(c.tokens, func(t sqltext.Token) bool { return t.Is("@") })
	if c.use != proxy.Explain {
		err := c.run()
		c.needsPrepare = !c.repeat && summaryOfError(c.differences) == "" && (c.ranInPart || depthRank(c.depth) < depthRank(api.DepthRun))
		return err
	}
	err := c.runAsSelect()
	c.needsPrepare = !c.repeat
	return err
}

func (c *sampleCheck) run() error {
	q := c.query(string(c.Text))
	describes := c.tokens.Is(0, "show", "explain", "describe", "desc")
	q.keepFields = describes
	if !describes {
		if err := c.comparePlans(q); err != nil || c.repeat {
			return err
		}
	}
	got, err := c.executeOnBoth(q)
	if err != nil {
		return err
	}
	if !c.succeeded(got, "the statement") {
		c.noteTimeout(got)
		return nil
	}
	c.depth = api.DepthRun
	c.compareWarnings(got)
	large := got.baseline.tooLarge || got.candidate.tooLarge
	if !describes && !large {
		if err := c.compareTimes(q, got); err != nil {
			return err
		}
	}
	switch old, now := len(got.baseline.columns), len(got.candidate.columns); {
	case c.use == proxy.Run && !large:
		return c.compareResults(q, got)
	case old != now:
		c.differs(api.DiffersInResult, fmt.Sprintf("the number of columns is %d instead of %d", now, old), both[string]{})
	case large:
		c.reason = whyTooLarge
		c.open = got.baseline.tooLarge != got.candidate.tooLarge
	case c.tokens.Is(0, "show") && c.tokens.Find(0, "variables") > 0:
		c.compareShownVariable(got)
	}
	return nil
}

// succeeded reports whether both servers have succeeded. Otherwise it notes a new error, or why there is none.
func (c *sampleCheck) succeeded(got both[*response], what string) bool {
	if got.candidate.ok() {
		return true
	}
	failed := got.candidate
	switch why := failed.obstacle(); {
	case failed == got.baseline && (why == "" || why == whyDenied): // the candidate was not asked
		c.reason, c.baselineError = cmp.Or(why, whyFails), failed.code()
	case why != "":
		c.leaveOpen(why)
		c.repeat = why == whyLocked
	case c.readsOtherRows, !got.baseline.ok() && c.round.sameOptimizer():
		c.leaveOpen(whyOtherRows)
	default:
		c.noteError(failed, what)
	}
	return false
}

func (c *sampleCheck) leaveOpen(reason string) { c.reason, c.open = reason, true }

// noteError notes that only the candidate fails.
func (c *sampleCheck) noteError(failed *response, what string) {
	c.reason = whyNewError
	if c.use == proxy.Run || c.use == proxy.RunOnly || c.depth == api.DepthRun {
		c.depth = api.DepthRun
	} else {
		c.depth = api.DepthPrepared
	}
	summary := fmt.Sprintf("%s fails with error %d (%s)", what, failed.failure.Code, failed.failure.State)
	c.differs(api.DiffersInError, summary, both[string]{candidate: failed.failure.Message})
}

// noteFailedRepetition keeps an error of the candidate for a query that has succeeded there before.
func (c *sampleCheck) noteFailedRepetition(got both[*response]) {
	if got.baseline.ok() && !got.candidate.ok() && got.candidate.obstacle() == "" {
		c.failedOnce = fmt.Sprintf("a repetition fails with error %d", got.candidate.code())
	}
}

// obstacle returns the reason for a failure that says nothing about the server's build.
func (r *response) obstacle() string {
	if r.interrupted != "" {
		return r.interrupted
	}
	switch r.failure.Code {
	case wire.CodeLockWaitTimeout, wire.CodeDeadlock, wire.CodeInterrupted, wire.CodeDefinitionChanged, wire.CodeNeedsReprepare:
		return whyLocked
	case wire.CodeQueryTimeout:
		return whyTooSlow
	case wire.CodeDatabaseAccessDenied, wire.CodeTableAccessDenied, wire.CodeColumnAccessDenied, wire.CodePrivilegeNeeded, wire.CodePreventedByOption:
		return whyDenied
	case codeWriteFailed, wire.CodeDiskFull, wire.CodeOutOfMemory, wire.CodeOutOfResources, wire.CodeTableFull, wire.CodeTooManyPrepared:
		return whyResources
	}
	return ""
}

// Error codes of the server.
const (
	codeWriteFailed  = 3
	codeSubqueryRows = 1242
)

func (c *sampleCheck) compareWarnings(got both[*response]) {
	if c.readsOtherRows {
		return
	}
	var codes, messages []string
	for _, w := range got.candidate.warnings {
		known := slices.ContainsFunc(got.baseline.warnings, func(old serverWarning) bool { return old.code == w.code })
		if !known && !slices.Contains(codes, w.code) {
			codes, messages = append(codes, w.code), append(messages, w.message)
		}
	}
	if len(codes) > 0 {
		c.differs(api.DiffersInWarning, "new warning "+strings.Join(codes, ", "), both[string]{candidate: strings.Join(messages, "; ")})
	}
}

const (
	// The candidate is slower if its shortest time is slowerFactor times the baseline's, and longer by slowerFloor.
	slowerFactor = 3
	slowerFloor  = 2 * time.Millisecond
	// maxRuns limits how often a sample runs for its time in one round.
	maxRuns = 8
	// coldPages is the number of pages read from disk at which an execution counts as cold.
	coldPages = 50
)

func isSlower(t both[time.Duration]) bool {
	return t.candidate >= slowerFactor*t.baseline && t.candidate-t.baseline >= slowerFloor
}

// needsRepeating reports whether the times of a query may still be due to noise or a cold cache.
func needsRepeating(t both[time.Duration], runs int) bool {
	uneven := 2*max(t.baseline, t.candidate) > 3*min(t.baseline, t.candidate)
	return runs == 1 || (uneven && runs < maxRuns/2) || isSlower(t)
}

// compareTimes repeats a query on the servers in turn, and compares the shortest times.
func (c *sampleCheck) compareTimes(q sideQuery, first both[*response]) error {
	c.times = both[time.Duration]{first.baseline.elapsed, first.candidate.elapsed}
	spent := c.times.baseline + c.times.candidate
	for runs := 1; runs < maxRuns && spent < c.round.limits.Time && needsRepeating(c.times, runs); runs++ {
		got, err := c.executeOnBoth(q)
		if err != nil {
			return err
		}
		if !got.candidate.ok() {
			c.noteFailedRepetition(got)
			c.repeat = isSlower(c.times)
			return nil
		}
		c.times.baseline = min(c.times.baseline, got.baseline.elapsed)
		c.times.candidate = min(c.times.candidate, got.candidate.elapsed)
		spent += got.baseline.elapsed + got.candidate.elapsed
	}
	if c.byChance {
		c.times = both[time.Duration]{}
	}
	if !isSlower(c.times) {
		return nil
	}
	if cold, err := c.staysCold(q); cold || err != nil {
		return err
	}
	summary := fmt.Sprintf("%.1f times slower: %v instead of %v", float64(c.times.candidate)/float64(c.times.baseline),
		c.times.candidate.Round(time.Microsecond), c.times.baseline.Round(time.Microsecond))
	c.differs(api.DiffersInTime, summary, both[string]{})
	return nil
}

// staysCold reports whether the candidate has the baseline's plan, but too small a buffer pool for it.
func (c *sampleCheck) staysCold(q sideQuery) (bool, error) {
	if !c.samePlan {
		return false, nil
	}
	counters := []string{"Innodb_buffer_pool_reads", "Innodb_buffer_pool_read_ahead"}
	s := c.round.candidate
	before, err := s.count(counters...)
	if err != nil {
		return false, err
	}
	if _, err := s.execute(q); err != nil {
		return false, err
	}
	after, err := s.count(counters...)
	return after-before >= coldPages, err
}

// noteTimeout notes a difference if only the candidate has exceeded the time limit, and by far.
func (c *sampleCheck) noteTimeout(got both[*response]) {
	if !got.baseline.ok() || c.reason != whyTooSlow || (c.round.sameOptimizer() && len(c.differences) == 0) {
		return
	}
	times := both[time.Duration]{got.baseline.elapsed, cmp.Or(got.candidate.elapsed, c.round.limits.Time)}
	if isSlower(times) {
		c.times = times
		c.differs(api.DiffersInTime, fmt.Sprintf("interrupted after %v; the baseline takes %v",
			times.candidate.Round(time.Millisecond), times.baseline.Round(time.Microsecond)), both[string]{})
	}
}
