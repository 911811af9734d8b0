package flowcontrol

import (
	"sync"
	"time"
)

// meter measures how long the master's log entries wait for a quorum. It is safe for concurrent
// use.
type meter struct {
	mu   sync.Mutex
	now  [commitBuckets]uint32
	last time.Duration
}

// meterEvery is the length of the meter's measurement window.
const meterEvery = time.Second

// The histogram covers 16 µs to about a minute, with commitParts buckets for each doubling.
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

// rotate ends the current measurement window and starts a new one.
func (m *meter) rotate() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.last = m.percentile(95)
	m.now = [commitBuckets]uint32{}
}

// percentile returns the pth percentile of the current window, or 0 if it is empty. mu is held.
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

// recent returns the 95th percentile of the last window, or 0 if it was empty.
func (m *meter) recent() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.last
}
