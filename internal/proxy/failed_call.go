package proxy

import (
	"time"

	"github.com/phxsql/phxsql/internal/proxy/state"
)

// An ERR packet has no status flags, so a failed CALL can have begun or ended a transaction unnoticed. The next
// response shows that. If the client stays idle instead, the proxy asks, so that a failover finds the state known.

// doubtDelay is how long the client must stay idle.
const doubtDelay = 250 * time.Millisecond

// noteFailedCall is the observer that schedules the question. The caller holds mu.
func (s *session) noteFailedCall(e commandEnd) {
	switch {
	case e.response.Code == 0 || !s.migration.applies() || !s.dispatcher.command.LeavesTransactionInDoubt():
	case s.stages.doubt == nil:
		s.stages.doubt = time.AfterFunc(doubtDelay, s.settleDoubt)
	default:
		s.stages.doubt.Reset(doubtDelay)
	}
}

func (s *session) settleDoubt() {
	d := &s.dispatcher
	s.mu.Lock()
	if !s.migration.applies() || !d.ready() || d.waiting || !d.command.LeavesTransactionInDoubt() {
		s.mu.Unlock()
		return
	}
	d.acquire()
	s.mu.Unlock()
	err := s.confine(func() error { return state.UnlessRefused(d.state.Refresh(d)) })
	s.mu.Lock()
	s.stages.replay.open = s.stages.replay.open && d.state.HasLiveTransaction()
	s.mu.Unlock()
	d.release(err)
}
