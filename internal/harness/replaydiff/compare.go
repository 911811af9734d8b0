package replaydiff

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"time"
)

// zoneUnit divides the offset of every time zone, and exceeds the number of steps in seconds.
const zoneUnit = 15 * time.Minute

// stepTime is the time of a step on the stock server. A stored time thus shows its step and its time zone.
func stepTime(step int) time.Time { return time.Date(2020, time.January, 2, 0, 0, step, 0, time.UTC) }

func parseTime(value string) (time.Time, bool) {
	t, err := time.Parse(time.DateTime, value)
	return t, err == nil
}

func isGenerated(value string) bool {
	n, err := strconv.Atoi(value)
	return err == nil && (n < -idRange || (n > idRange && n%idRange > lastChosenID))
}

// masked hides the values that differ between two correct runs.
func masked(value string) string {
	if isGenerated(value) {
		return "ID"
	}
	if _, ok := parseTime(value); ok {
		return "time"
	}
	return value
}

// matcher compares values of the stock server with observed ones. A generated ID or a time can be another, but must
// then be the same wherever it occurs.
type matcher struct {
	observed *Result // nil if both sides are the stock server's
	pairs    map[string]string
	// timeError is the greatest distance of a time from the execution of its statement, which is timeStep.
	timeError time.Duration
	timeStep  int
}

func newMatcher(observed *Result) *matcher {
	return &matcher{observed: observed, pairs: map[string]string{}}
}

func (m *matcher) value(want, got string) bool {
	if masked(want) != masked(got) {
		return false
	}
	if masked(want) == want {
		return true
	}
	if known, ok := m.pairs[want]; ok {
		return known == got
	}
	m.pairs[want] = got
	return isGenerated(want) || m.time(want, got)
}

func (m *matcher) time(want, got string) bool {
	if m.observed == nil {
		return want == got
	}
	encoded, _ := parseTime(want)
	zoned := encoded.Truncate(zoneUnit)
	step := int(encoded.Sub(zoned) / time.Second)
	e := m.observed.event(step)
	if e == nil {
		return false
	}
	stored, _ := parseTime(got)
	stored = stored.Add(stepTime(0).Sub(zoned))
	if distance := max(e.sent.Truncate(time.Microsecond).Sub(stored), stored.Sub(e.received)); distance > m.timeError {
		m.timeError = distance
		m.timeStep = step
	}
	return true
}

func (r *Result) event(step int) *event {
	for _, e := range r.events {
		if e.step == step {
			return e
		}
	}
	return nil
}

func sortedRows(rows [][]string) [][]string {
	return slices.SortedFunc(slices.Values(rows), func(a, b []string) int {
		return cmp.Or(slices.CompareFunc(a, b, func(x, y string) int { return cmp.Compare(masked(x), masked(y)) }), slices.Compare(a, b))
	})
}

func (m *matcher) rows(want, got [][]string) bool {
	return slices.EqualFunc(sortedRows(want), sortedRows(got), func(a, b []string) bool { return slices.EqualFunc(a, b, m.value) })
}

func (m *matcher) response(st step, want, got response) bool {
	if want.code != got.code || want.deadlocked() != got.deadlocked() || want.affected != got.affected {
		return false
	}
	ids := 1
	if st.generates && want.id != 0 {
		ids = max(1, st.consecutive)
	}
	for i := range int64(ids) {
		if !m.value(fmt.Sprint(want.id+i), fmt.Sprint(got.id+i)) {
			return false
		}
	}
	return m.rows(want.rows, got.rows)
}

// event compares two executions of a step.
func (m *matcher) event(want, got *event) bool {
	r := m.observed
	st := r.schedule.steps[got.step]
	if st.isolation == readUncommitted && st.effect == plainRead && got.ended < r.fault {
		// A dirty read can see an attempt that never commits, so its IDs and times need not be the stored ones.
		known := maps.Clone(m.pairs)
		defer func() { m.pairs = known }()
	}
	return m.response(st, want.response, got.response)
}

// difference is the first point at which two results differ.
type difference struct {
	at    int // a logical time
	class Class
	text  string
}

// atEnd is the logical time of the final rows.
const atEnd = math.MaxInt - 1

// compare returns nil if the stock server's result explains the observed one.
func compare(want, got *Result, clockError time.Duration) *difference {
	m := newMatcher(got)
	if d := m.events(want); d != nil {
		return d
	}
	if want.failure != nil || len(want.events) != len(got.events) || !m.rows(want.rows, got.rows) {
		return &difference{atEnd, WrongRows, "the final rows differ"}
	}
	if m.timeError > clockError {
		return &difference{atEnd + 1, WrongTime, fmt.Sprintf("the time of step %d is %v outside its execution", m.timeStep, m.timeError)}
	}
	return nil
}

func (m *matcher) events(reference *Result) (first *difference) {
	for _, got := range slices.SortedStableFunc(slices.Values(m.observed.events), func(a, b *event) int { return a.ended - b.ended }) {
		var d *difference
		switch want := reference.event(got.step); {
		case want == nil || want.ended == 0:
			d = &difference{got.ended, WrongWait, fmt.Sprintf("the stock server does not execute step %d", got.step)}
		case want.ended != got.ended:
			d = &difference{min(want.ended, got.ended), WrongWait, fmt.Sprintf("step %d ends at another point", got.step)}
		case !m.event(want, got):
			d = &difference{got.ended, WrongResponse, fmt.Sprintf("the response to step %d differs", got.step)}
		}
		if d != nil && (first == nil || d.at < first.at) {
			first = d
		}
	}
	return first
}

// duplicateID returns a generated ID that two final rows have, or "".
func (r *Result) duplicateID() string {
	seen := map[string]bool{}
	for _, row := range r.rows {
		id := row[1]
		if seen[id] && isGenerated(id) {
			return id
		}
		seen[id] = true
	}
	return ""
}
