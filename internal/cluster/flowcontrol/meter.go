package flowcontrol

import (
	"sync"
	"time"
)

// meter measures how long values of the master wait for a majority. It is safe
// for concurrent use.
type meter struct {
	mu   sync.Mutex
	now  [commitBuckets]uint32
	last time.Duration
}

// meterEvery is how long the meter measures before it tells.
const meterEvery = time.Second

// commitBuckets cover 16 µs to about a minute, some for each doubling.
const (
	commitParts   = 16
	commitBuckets = 22 * commitParts
	commitFirst   = 16 * time.Microsecond
)

func bucketOf(d time.Duration) int {
	b, limit := 0, commitFirst
	for d >= 2*limit && b < commitBuckets-commitParts {
		b, limit = b+commitParts, 2*limit
	}
	return min(commitBuckets-1, b+int(max(0, d-limit)*commitParts/limit))
}

func bucketStart(b int) time.Duration {
	limit := commitFirst << (b / commitParts)
	return limit + limit*time.Duration(b%commitParts)/commitParts
}

func (m *meter) note(d time.Duration) {
	b := bucketOf(d)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.now[b]++
}

// turn ends a second of measurement.
func (m *meter) turn() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.last = m.percentile(95)
	m.now = [commitBuckets]uint32{}
}

// percentile is 0 when there is nothing; mu is held.
func (m *meter) percentile(p uint32) time.Duration {
	total := uint32(0)
	for _, n := range m.now {
		total += n
	}
	left := total - total*p/100
	for b := commitBuckets - 1; b >= 0 && total > 0; b-- {
		if m.now[b] >= left {
			return bucketStart(b)
		}
		left -= m.now[b]
	}
	return 0
}

// recent is what 95 of 100 values of the last second took at most; 0 if there were none.
func (m *meter) recent() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.last
}
