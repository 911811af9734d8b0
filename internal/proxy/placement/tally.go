package placement

import (
	"maps"
	"sync"
	"time"
)

const (
	// Recent counts cover the current step and the steps-1 before it, which is about a minute.
	step  = 5 * time.Second
	steps = 12
	// maxCounted limits the statements of a Tally. Further statements count only for their reason.
	maxCounted = 1000
)

// Count is the number of recent reads of one statement that the master has run for one reason.
type Count struct {
	Reason Reason
	// Schema and Statement are empty for the reads beyond the limit. Statement has no literals.
	Schema, Statement string
	Fingerprint       string // a hash of the whole statement
	Reads             uint64
}

// Tally counts the reads that the master has run. The zero value is empty. It is safe for concurrent use.
type Tally struct {
	mu     sync.Mutex
	totals map[Reason]uint64
	recent map[tallyKey]*tallyEntry
	step   int64 // the number of the current step
}

type tallyKey struct {
	reason Reason
	shape  Shape
}

type tallyEntry struct {
	Count
	reads [steps]uint32
}

// Add counts a read. It calls describe, which adds the statement to a Count, only for a statement that has no recent reads.
func (t *Tally) Add(why Reason, s Shape, now time.Time, describe func(*Count)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.advance(now)
	t.totals[why]++
	key := tallyKey{why, s}
	if t.recent[key] == nil && len(t.recent) >= maxCounted {
		key.shape = 0
	}
	e := t.recent[key]
	if e == nil {
		e = &tallyEntry{Count: Count{Reason: why}}
		if key.shape != 0 {
			describe(&e.Count)
		}
		t.recent[key] = e
	}
	e.reads[t.step%steps]++
	e.Reads++
}

// advance forgets the reads that are no longer recent. The caller holds mu.
func (t *Tally) advance(now time.Time) {
	if t.totals == nil {
		t.totals, t.recent = map[Reason]uint64{}, map[tallyKey]*tallyEntry{}
	}
	current := now.UnixNano() / int64(step)
	for n := max(t.step, current-steps) + 1; n <= current; n++ {
		for key, e := range t.recent {
			e.Reads -= uint64(e.reads[n%steps])
			e.reads[n%steps] = 0
			if e.Reads == 0 {
				delete(t.recent, key)
			}
		}
	}
	t.step = current
}

// Totals returns the number of all reads, by reason.
func (t *Tally) Totals() map[Reason]uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.totals)
}

// Recent returns the counts of the last minute, in no order.
func (t *Tally) Recent(now time.Time) (counts []Count) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.advance(now)
	for _, e := range t.recent {
		counts = append(counts, e.Count)
	}
	return counts
}
