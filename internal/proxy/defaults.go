package proxy

import "time"

// The proxy records a session's defaults before its first statement. A pool can leave a new or reset connection
// unused for hours. The proxy then asks earlier, so that a failover finds the defaults known.

// unusedDelay is how long the proxy waits for the first statement.
const unusedDelay = 100 * time.Millisecond

// noteUnknownDefaults is the observer that schedules the question. The caller holds mu.
func (s *session) noteUnknownDefaults(commandEnd) {
	if s.stages.unused == nil && s.dispatcher.state.LacksDefaults() && s.migration.applies() {
		s.stages.unused = time.AfterFunc(unusedDelay, s.recordDefaults)
	}
}

func (s *session) recordDefaults() {
	d := &s.dispatcher
	s.mu.Lock()
	s.stages.unused = nil
	if !s.migration.applies() || !d.ready() || d.waiting || !d.state.LacksDefaults() {
		s.mu.Unlock()
		return
	}
	d.acquire()
	s.mu.Unlock()
	d.release(s.confine(func() error { return d.state.Track(d) }))
}
