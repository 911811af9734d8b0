package proxy

import (
	"sync/atomic"
	"time"
)

// drainProgress distinguishes a drain that is busy migrating sessions from one that is waiting for
// clients.
type drainProgress struct {
	last       atomic.Pointer[time.Time]
	inspecting atomic.Int32 // sessions that wait for their first inventory of this drain
}

func (p *drainProgress) advance() { p.last.Store(new(time.Now())) }

// inspection counts a session's first inspection as progress until done is called. Later ones only
// poll for the release of a resource.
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

// DrainProgress returns when Drain has last made progress, or the zero time.
func (p *Proxy) DrainProgress() time.Time {
	if p.rw.progress.inspecting.Load() > 0 {
		return time.Now()
	}
	if last := p.rw.progress.last.Load(); last != nil {
		return *last
	}
	return time.Time{}
}
