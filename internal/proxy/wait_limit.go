package proxy

import (
	"time"

	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// A detached session waits for a master without a limit while its client is idle. A command waits for
// Options.HoldLimit, which is reset while an elected node prepares to become the master, and during its recovery phase.

const (
	// maxCommandWait limits that extension.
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
	promotion := s.port.lastPromotion()
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case m.clientWaits():
		waited := min(time.Since(m.since), s.dispatcher.current.age())
		return max(hold-waited, min(hold-time.Since(promotion), maxCommandWait-waited))
	case m.wait.logins >= maxIdleLogins:
		return hold - min(time.Since(m.wait.firstLogin), time.Since(promotion))
	}
	return hold
}

func (m *migration) lookupTime() time.Duration { return max(m.timeLeft(), minLookupTime) }

// lastPromotion returns when a session has last seen that an elected node was becoming the master.
func (pt *port) lastPromotion() time.Time {
	if pt.proxy.opt.Promoting() {
		pt.promotion.Store(new(time.Now()))
	}
	if seen := pt.promotion.Load(); seen != nil {
		return *seen
	}
	return time.Time{}
}

// answerFromLog looks up the outcome of the interrupted command when its time is over, because the old epoch can
// end long before there is a master. It reports whether the client has got its response and waits for nothing more.
func (m *migration) answerFromLog() bool { return m.s.confine(m.resolve) == nil && m.timeLeft() > 0 }
