package proxy

import (
	"bytes"
	"regexp"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// This file finds the points at which Dismiss closes a session. The callers of all methods hold mu.

const (
	// restingAfter is the silence after which a session is assumed to rest in its pool. HikariCP checks a
	// connection that has rested for half as long.
	restingAfter = time.Second
	// requestAge is the age up to which a connection may have been opened for a single request.
	requestAge = 5 * time.Second
	// statementStart is the number of bytes of a statement that beginsTransaction examines.
	statementStart = 512
)

// leaving is what Dismiss knows about a session.
type leaving struct {
	level         urgency
	checks        bool   // the client has sent COM_PING
	inTransaction bool   // as of the last response
	activity      uint64 // the value of session.activity at quietSince
	quietSince    time.Time
	committed     time.Time // when the last transaction ended
}

// A statement that these patterns misjudge only makes its session close at a less suitable point.
var (
	explicitBegin = regexp.MustCompile(`(?is)^(\s|/\*.*?\*/)*(begin|start\s+transaction|set\s+[\w\s@.]*autocommit\s*=\s*(0|off|false))\b`)
	cleanup       = regexp.MustCompile(`(?is)^(\s|/\*.*?\*/)*(set|commit|rollback|show|use|unlock|(select|do)\s+(@@\w+|release_\w+))\b`)
)

// beginsTransaction reports whether a command that arrives outside a transaction would begin one.
func beginsTransaction(command byte, text []byte, autocommit bool) bool {
	if command != wire.ComQuery {
		return command == wire.ComStmtExecute && !autocommit
	}
	text = text[:min(len(text), statementStart)]
	return explicitBegin.Match(text) || (!autocommit && !cleanup.Match(text))
}

// leaveBeforeCommand closes the session instead of executing a command, if its level permits that. The
// client gets no error packet, because pools recognize only a closed connection. The dispatcher is ready.
func (s *session) leaveBeforeCommand(payload []byte) {
	if len(payload) == 0 {
		return
	}
	l, pings := &s.leaving, payload[0] == wire.ComPing
	l.checks = l.checks || pings
	if l.level == staying || s.isNew() || !s.hasNothingToLose() {
		return
	}
	at, ok := protocol.ArgumentOffset(payload, s.handshake.Caps)
	if !ok {
		at = len(payload)
	}
	if pings || (l.level >= atBegin && !s.detectsClose() && beginsTransaction(payload[0], payload[at:], s.autocommits())) {
		s.stop(s.dismissed())
	}
}

// leaveWithResponse is called before the last part of a response is written. If the session's level permits
// it, the client receives the end of the connection together with that response.
//
// Most clients must not be closed just after a transaction. Django and JDBC pools, for example, then send SET
// autocommit = 1, and would report its failure as that of the committed transaction.
func (s *session) leaveWithResponse() {
	l := &s.leaving
	if l.level == staying || s.ending != nil {
		return
	}
	if l.inTransaction {
		l.committed = time.Now()
	}
	l.inTransaction = s.serverInTransaction()
	if l.level < whenIdle || s.isNew() || !s.hasNothingToLose() || !s.inbound.quiet() || s.drainer.expectsCommand() || !s.autocommits() {
		return
	}
	if s.detectsClose() || (l.level >= afterResponse && time.Since(l.committed) >= nextCommandGrace) {
		s.conclude(s.dismissed())
	}
}

// dismissed returns the ending of a session that is closed between two transactions. The session counts as harmed
// if it loses a lock or another resource.
func (s *session) dismissed() ending {
	if s.readsBinaryLog() {
		harm := interruptedReader
		harm.Client = s.describeClient()
		s.port.proxy.AddHarm(harm)
	} else if s.role.tracksState() && s.migration.stage == attached && s.handshake.Phase == protocol.PhaseCommand && !s.dispatcher.busy {
		if held := s.dispatcher.state.Holds(); held != nil {
			s.recordHarm(true, held.Error())
		}
	}
	return ending{kind: endDrained}
}

// mayCloseIdle reports whether the session can be closed now, at the level whenIdle or above. The argument says
// that no client uses this node.
func (s *session) mayCloseIdle(unused bool) bool {
	switch {
	case s.role == roleLink: // the master can run its query instead
		return true
	case s.readsBinaryLog(): // the client can resume on another server
		return true
	case time.Since(s.leaving.quietSince) < s.requiredSilence(unused) || s.activity != s.leaving.activity || !s.inbound.quiet():
		return false
	case s.migration.stage != attached:
		return s.migration.priority == deferred && s.interruption() == nil
	case s.handshake.Phase < protocol.PhaseCommand:
		return s.server != nil && s.handshake.Connecting()
	}
	return s.dispatcher.ready() && s.hasNothingToLose()
}

// requiredSilence returns how long the session must have been idle to be closed.
func (s *session) requiredSilence(unused bool) time.Duration {
	l := &s.leaving
	switch {
	case !s.loginState.loggedIn():
		return restingAfter
	case s.detectsClose() && unused && !s.drainer.expectsCommand():
		return unusedAfter
	case l.level >= atBegin:
		return nextCommandGrace
	case !s.detectsClose() && (l.checks || time.Since(s.accepted) < requestAge): // the client will offer a better point
		return requestAge
	}
	return restingAfter
}

// isWorthWaitingFor reports whether the session gains from more time at its level. The argument says whether
// a master is known.
func (s *session) isWorthWaitingFor(routed bool) bool {
	switch level := s.leaving.level; {
	case s.ending != nil: // its last packet is being sent
		return true
	case s.role == roleLink || s.readsBinaryLog():
		return false
	case level == atPing:
		return true
	case s.server == nil && s.port.rw && !routed:
		return level > whenIdle && s.interruption() != nil
	case level == whenIdle: // the next level treats these sessions no worse
		return s.handshake.Phase != protocol.PhaseOpaque && !(s.detectsClose() && time.Since(s.leaving.quietSince) >= restingAfter)
	}
	return true
}

// detectsClose reports whether the client's driver examines the socket before each reuse, and silently replaces
// a closed connection. It is recognized by its connection attribute _client_name.
func (s *session) detectsClose() bool {
	return bytes.Contains(s.handshake.Login.Attributes, []byte("Go-MySQL-Driver"))
}

// hasNothingToLose reports whether the session has no transaction, and no resource that its level respects. No
// command may be in progress.
func (s *session) hasNothingToLose() bool {
	if s.handshake.Phase != protocol.PhaseCommand || !s.role.drainsItself() || s.hasOpenTransaction() {
		return false
	}
	return s.leaving.level >= despiteLocks || !s.role.tracksState() || s.dispatcher.state.Holds() == nil
}

func (s *session) hasOpenTransaction() bool {
	return s.serverInTransaction() || (s.role.tracksState() && s.dispatcher.state.InTransaction())
}

func (s *session) serverInTransaction() bool {
	return s.conversation.Status()&wire.StatusInTransaction != 0
}

func (s *session) autocommits() bool { return s.conversation.Status()&wire.StatusAutocommit != 0 }

// isNew reports whether the driver may still be setting up the connection, and would report a failed login.
func (s *session) isNew() bool {
	return time.Since(s.accepted) < nextCommandGrace && s.leaving.committed.IsZero()
}

// hasOwnClient reports whether a client has connected to this node and is past the login, unlike a probe.
func (s *session) hasOwnClient() bool {
	return !s.isForwarded() && (s.loginState.loggedIn() || s.handshake.Phase == protocol.PhaseOpaque)
}
