package schema

import (
	"slices"
	"sync"
	"time"
)

// maxTracked limits the number of names in a Tracker. If more names are recorded, the Tracker
// treats all tables as changed.
const maxTracked = 10_000

// Tracker records when each table was last changed. A caller that compares rows uses it to discard
// the results for tables that have been altered in the meantime. Tracker ignores the case of names,
// because lower_case_table_names may be set. The zero value is ready for use. It is safe for
// concurrent use.
type Tracker struct {
	mu     sync.Mutex
	newest time.Time
	times  map[Pattern]time.Time // by folded pattern
}

// Record notes that the selected tables have changed.
func (t *Tracker) Record(now time.Time, tables ...Pattern) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range tables {
		if len(t.times) >= maxTracked {
			p = Pattern{}
		}
		if t.times == nil || p == (Pattern{}) {
			t.times = map[Pattern]time.Time{}
		}
		t.newest, t.times[p.folded()] = now, now
	}
}

// Last returns the time of the newest change, or the zero time.
func (t *Tracker) Last() time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.newest
}

// Changed reports whether any recorded change may have affected a table.
func (t *Tracker) Changed(n Name) bool { return !t.LastOf(n).IsZero() }

// LastOf returns the time of the newest change that may have affected a table, or the zero time.
func (t *Tracker) LastOf(n Name) time.Time {
	n = n.Folded()
	t.mu.Lock()
	defer t.mu.Unlock()
	times := []time.Time{t.times[Pattern{}], t.times[Pattern{Schema: n.Schema}], t.times[Pattern{Name: n.Name}], t.times[Pattern(n)]}
	return slices.MaxFunc(times, time.Time.Compare)
}
