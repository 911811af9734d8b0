package rehearsal

import (
	"cmp"
	"reflect"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/rowdata"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

const (
	// A statement gets initialSamples at once, and then one for each samplePeriod.
	initialSamples = 8
	samplePeriod   = 10 * time.Second
	// The first sample of a shape is taken at any time, for up to maxShapes.
	maxShapes = 64
	// A difference counts when one sample has shown it in this many consecutive rounds without DDL. Two would
	// not suffice: an ALTER TABLE that has begun before them can end in the second.
	sightings = 3
	// maxAttempts limits the rounds in which a sample is checked.
	maxAttempts = 10
	// maxTextLength limits the length of a fingerprint in the report.
	maxTextLength = 2048
)

// The reasons why a statement was not checked more thoroughly. They must not contain values.
const (
	whyLimit       = "the limit on the number or size of samples was reached"
	whyWaiting     = "no round has reached it"
	whyUnconfirmed = "a difference was seen, but DDL or changing outcomes prevented its confirmation"
	whyLost        = "a server stopped responding during its check"
	whyLocked      = "its check was interrupted for DDL or a lock"
	whyTooSlow     = "it exceeds the time limit"
	whyTooLarge    = "its result exceeds the size limit"
	whyFails       = "it fails on the baseline"
	whyNewError    = "it fails on the candidate"
	whyDenied      = "the account of the rehearsal lacks a privilege"
	whyResources   = "the candidate lacks memory or disk space"
	whyOtherRows   = "it fails on the candidate, which has the same build but reads other rows"
	whyView        = "it uses a view that may call a stored function"
	whyViewVaries  = "it uses a view that may not be deterministic"
	whySometimes   = "on the candidate, but not every time, "
	whyEngine      = "it reads a table that has no snapshots"
	whySelect      = "a SELECT of its rows and expressions ran in its place"
	whyNoSelect    = "it is not a query, and has no expression or query to run in its place"
	whySelectFails = "the SELECT of its rows and expressions fails on the baseline"
	whyOnDuplicate = "its ON DUPLICATE KEY UPDATE clause is only prepared"
)

// depths lists the depths from the least to the most thorough.
var depths = []api.RehearsalDepth{api.DepthUnchecked, api.DepthPrepared, api.DepthExplained, api.DepthRun, api.DepthCompared}

func depthRank(d api.RehearsalDepth) int { return slices.Index(depths, d) }

// rehearsed is what is known about one statement.
type rehearsed struct {
	statementKey
	text       string
	executions uint64            // without the skipped ones
	skipped    map[string]uint64 // by reason

	queue    []*queuedSample
	accepted int
	shapes   []statement.Shape // of the accepted samples
	values   []uint64          // see valuesOf; of the first maxShapes accepted samples
	nextAt   time.Time         // when the next sample after the initial ones is accepted

	samples      int // the number of samples whose check has ended
	depth        api.RehearsalDepth
	reason       string
	undetermined bool // results have differed for a reason that the statement allows
	unsettled    bool // a sample was given up, and might have shown a difference
	timed        int  // the number of samples in times
	times        both[time.Duration]
	gaps         []api.RehearsalGap
	differences  []api.RehearsalDifference // at most one of each kind
	otherPlan    *api.RehearsalDifference
}

// queuedSample is a sample whose check has not ended.
type queuedSample struct {
	proxy.Sample
	of        *rehearsed
	attempts  int
	failure   string                              // the summary of the last error of the candidate
	suspected map[api.RehearsalDifferenceKind]int // the number of consecutive sightings
	changes   uint64                              // the baseline's count of DDL after the last sighting
}

func newRehearsed(key statementKey, text string) *rehearsed {
	return &rehearsed{statementKey: key, text: display.Clip(text, maxTextLength), skipped: map[string]uint64{}, depth: api.DepthUnchecked}
}

// accept queues a sample, unless the statement has had enough for now.
func (s *rehearsed) accept(sample proxy.Sample, now time.Time) bool {
	queued := slices.ContainsFunc(s.queue, func(q *queuedSample) bool { return reflect.DeepEqual(q.Sample, sample) })
	switch {
	case len(s.shapes) < maxShapes && !slices.Contains(s.shapes, sample.Shape):
		s.shapes = append(s.shapes, sample.Shape)
	case queued, len(s.queue) >= initialSamples, s.accepted >= initialSamples && now.Before(s.nextAt):
		return false
	}
	if len(s.values) < maxShapes {
		s.values = append(s.values, valuesOf(sample))
	}
	s.queue = append(s.queue, &queuedSample{Sample: sample, of: s})
	s.accepted++
	s.nextAt = now.Add(samplePeriod)
	return true
}

// valuesOf returns a hash that is equal for equal executions.
func valuesOf(s proxy.Sample) uint64 {
	values := [][]byte{s.Text}
	for _, p := range s.Params {
		values = append(values, p.Value)
	}
	return hashValues(values) + uint64(s.Shape)
}

// record takes the outcome of a check. The baseline's count of DDL after the round is changes. It returns by how
// many bytes the statement has grown.
func (s *rehearsed) record(c *sampleCheck, changes uint64) (grown int) {
	q := c.queuedSample
	q.attempts++
	q.failure = cmp.Or(summaryOfError(c.differences), c.failedOnce, q.failure)
	if !c.repeat {
		grown = s.confirm(c, changes)
	}
	if (c.repeat || len(q.suspected) > 0) && q.attempts < maxAttempts {
		if s.samples == 0 && c.repeat {
			s.reason = c.reason
		}
		return grown
	}
	s.queue = slices.DeleteFunc(s.queue, func(other *queuedSample) bool { return other == q })
	s.samples++
	s.addGapsOf(c)
	switch {
	case len(q.suspected) > 0:
		s.depth, s.reason = api.DepthUnchecked, whyUnconfirmed
		s.unsettled = true
	case c.reason == whyLost:
		s.depth, s.reason = api.DepthUnchecked, whyLost
		s.unsettled = true
	case s.unsettled:
	case c.undetermined:
		s.depth, s.reason = c.depth, c.reason
		s.undetermined = true
	case !s.undetermined && depthRank(c.depth) >= depthRank(s.depth):
		s.depth, s.reason = c.depth, c.reason
	}
	if c.times.baseline > 0 && c.times.candidate > 0 {
		s.timed++
		s.times.baseline += c.times.baseline
		s.times.candidate += c.times.candidate
	}
	if c.otherPlan != nil && s.otherPlan == nil {
		s.otherPlan = new(withSample(*c.otherPlan, c))
		grown += len(s.otherPlan.Sample)
	}
	return grown - sampleSize(q.Sample)
}

// confirm counts the sightings of the check's differences, and keeps those that have enough.
func (s *rehearsed) confirm(c *sampleCheck, changes uint64) (grown int) {
	q := c.queuedSample
	before := q.suspected
	if q.changes != changes {
		before = nil
	}
	q.suspected, q.changes = map[api.RehearsalDifferenceKind]int{}, changes
	for _, d := range c.differences {
		switch {
		case slices.ContainsFunc(s.differences, func(known api.RehearsalDifference) bool { return known.Kind == d.Kind }):
		case before[d.Kind]+1 < sightings:
			q.suspected[d.Kind] = before[d.Kind] + 1
		default:
			d = withSample(d, c)
			s.differences = append(s.differences, d)
			grown += len(d.Sample)
		}
	}
	return grown
}

func withSample(d api.RehearsalDifference, c *sampleCheck) api.RehearsalDifference {
	if d.Sample != "" { // a SELECT has shown the difference in place of the statement
		return d
	}
	d.User, d.Sample = c.User, rowdata.Value(sampleScript(c.of.schema, c.Sample, c.mode, c.use == proxy.Run || c.use == proxy.RunOnly))
	return d
}
