package proxy

import (
	"sync/atomic"
	"time"
)

// drainProgress distinguishes a drain that is busy migrating sessions from one that is waiting for
// clients.
type drainProgress struct {
	last       atomic.Pointer[time.Time]
	inspecting atomic.Int32 // number of sessions that are waiting for their first inspection in this drain
	// expectedUntil gives the transactions that the drain has admitted time to finish.
	expectedUntil atomic.Pointer[time.Time]
}

func (p *drainProgress) advance() { p.last.Store(new(time.Now())) }

// inspection records that a drain has begun to query the server for the locks and other resources
// that a session holds. The drain counts as making progress until the returned function is called.
// Only the first query for each session counts, because later queries merely poll for the release
// of a resource.
func (p *drainProgress) inspection(s *session) (done func()) {
	if s.drainer.inspected.Swap(true) {
		return func() {}
	}
	p.inspecting.Add(1)
	return func() {
		p.advance()
		p.inspecting.Add(-1)
	}
}

// DrainProgress returns the time at which Drain last made progress, or the zero time if it has made
// no progress.
func (p *Proxy) DrainProgress() time.Time {
	expected := p.rw.progress.expectedUntil.Load()
	if p.rw.progress.inspecting.Load() > 0 || (expected != nil && time.Now().Before(*expected)) {
		return time.Now()
	}
	if last := p.rw.progress.last.Load(); last != nil {
		return *last
	}
	return time.Time{}
}
