package proxy

import (
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// A detached session waits for a master without a limit while its client is idle. A command waits for
// Options.HoldLimit, which is reset while an elected node prepares to become the master, and during
// its recovery phase.

const (
	// maxCommandWait limits the extension for a promotion. The master itself limits its recovery
	// phase.
	maxCommandWait = 2 * time.Minute
	// promotionPoll is how often a session without a route checks Options.Promoting.
	promotionPoll = 250 * time.Millisecond
	// minLookupTime is the least time for a search in the log, or in the catalog of stored programs.
	minLookupTime = time.Second
	// An idle session ends when it has reached a server maxIdleLogins times, over more than Options.HoldLimit,
	// without completing its migration.
	maxIdleLogins = 5
)

// migrationWait is the part of a migration that limits its duration. The session's mu guards it.
type migrationWait struct {
	firstLogin time.Time
	logins     int
}

// clientWaits reports whether a command or a login needs a server. The caller holds mu.
func (m *migration) clientWaits() bool {
	return m.s.needsServer() || m.s.handshake.Phase < protocol.PhaseCommand
}

// noteLogin is called when the session has reached a server.
func (m *migration) noteLogin() {
	m.s.mu.Lock()
	defer m.s.mu.Unlock()
	if m.wait.logins == 0 {
		m.wait.firstLogin = time.Now()
	}
	m.wait.logins++
}

// timeLeft returns how long the session may wait before it must ask again. It must end if that is not positive.
func (m *migration) timeLeft() time.Duration {
	s := m.s
	hold := s.port.proxy.limits.Load().hold
	promotion := lastSeen(&s.port.promotion, s.port.proxy.opt.Promoting())
	recovery := lastSeen(&s.port.recovery, s.port.proxy.masterRecovers())
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case m.clientWaits():
		waited := min(time.Since(m.since), s.dispatcher.current.age())
		return max(hold-waited, hold-time.Since(recovery), min(hold-time.Since(promotion), maxCommandWait-waited))
	case m.wait.logins >= maxIdleLogins:
		return hold - min(time.Since(m.wait.firstLogin), time.Since(recovery))
	}
	return hold
}

func (m *migration) lookupTime() time.Duration { return max(m.timeLeft(), minLookupTime) }

// lastSeen returns when a session has last seen a condition, which it stores in the given variable.
func lastSeen(at *atomic.Pointer[time.Time], holds bool) time.Time {
	if holds {
		at.Store(new(time.Now()))
	}
	if seen := at.Load(); seen != nil {
		return *seen
	}
	return time.Time{}
}

// answerFromLog looks up the outcome of the interrupted command when its time is over, because the old epoch can
// end long before there is a master. It reports whether the client has got its response and waits for nothing more.
func (m *migration) answerFromLog() bool { return m.s.confine(m.resolve) == nil && m.timeLeft() > 0 }
