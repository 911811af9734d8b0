package proxy

import (
	"bytes"
	"net"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/lifecycle"
)

// A server can kill only a statement that it is running. It cannot reach a command that waits in the proxy, runs on a
// follower, or will be repeated on the next master. Each KILL is therefore announced to all nodes before the server
// executes it, and its result afterward; see Proxy.ExpectKill. The server alone checks the privileges.

// killNoticeAge is how long a session waits for the result of an announced KILL. After that time, the KILL is assumed
// to have ended the command that was current at the announcement, and to have no further effect.
const killNoticeAge = 3 * time.Second

// errKilled is the server's error for a statement that KILL QUERY has ended.
var errKilled = wire.Error{Code: wire.CodeInterrupted, State: "70100", Message: "Query execution was interrupted"}

// whyKilled is the reason with which a killed stream ends.
const whyKilled = "the session was killed"

// killRecord is all that a session knows about KILL statements. The session's mu guards it. Its times, and those that
// its methods take, are relative to the variable started. They are zero if the event has not occurred.
type killRecord struct {
	// The fields queries and connections count the announced KILL QUERY and KILL CONNECTION statements whose results
	// are not known. An urgent KILL CONNECTION counts among the queries: no server executes it, so it must hold the
	// current command, but cannot explain why a server has closed the connection.
	queries, connections int32
	announcedAt          time.Duration // the last announcement of either kind
	executedAt           time.Duration // the last KILL QUERY that has succeeded
	indirectAt           time.Duration // the last announcement of a KILL whose target is not known

	delivering bool // the proxy's own KILL is under way, so the next command must wait; see session.startKill
	listed     bool // the session has read the process list of its server
	knowsID    bool // the session has called CONNECTION_ID()
}

// maxListingLength is the longest command that is searched for a reference to the process list or
// to CONNECTION_ID().
const maxListingLength = 2048

// expect records the announcement of a KILL of this session, or its result.
func (k *killRecord) expect(kill Kill) {
	n := &k.connections
	if kill.Query || kill.Urgent {
		n = &k.queries
	}
	switch {
	case kill.Failed:
		*n = max(0, *n-1)
	case kill.Done:
		*n = max(0, *n-1)
		k.executedAt = time.Since(started)
	default:
		*n++
		k.announcedAt = time.Since(started)
	}
}

// commandArrived notes whether a command reads the process list or calls CONNECTION_ID(). It also forgets expired
// announcements, unless the session is between two servers: its claim then depends on them.
func (k *killRecord) commandArrived(packet []byte, now time.Duration, hasServer bool) {
	if hasServer && !isRecent(k.announcedAt, now) {
		k.queries, k.connections = 0, 0
	}
	if len(packet) <= maxListingLength {
		k.listed = k.listed || containsFold(packet, "processlist")
		k.knowsID = k.knowsID || containsFold(packet, "connection_id(")
	}
}

// containsFold reports whether a text contains a word in any case. The word must begin with a
// lowercase letter. It runs for every command, and therefore does not copy the text.
func containsFold(text []byte, word string) bool {
	for i := 0; i+len(word) <= len(text); i++ {
		if text[i]|0x20 == word[0] && bytes.EqualFold(text[i:i+len(word)], []byte(word)) {
			return true
		}
	}
	return false
}

// isRecent reports whether an announcement could still take effect at the given time, or has come after it.
func isRecent(announcement, at time.Duration) bool {
	return announcement != 0 && at-announcement <= killNoticeAge
}

// expected reports whether a KILL has been announced whose result is not known.
func (k *killRecord) expected() bool { return k.queries+k.connections > 0 }

// isUndecided reports whether a command that has arrived at the given time must wait for the result of a KILL.
func (k *killRecord) isUndecided(arrivedAt time.Duration) bool {
	return k.announcedAt > arrivedAt && k.expected() && !k.hasKilled(arrivedAt)
}

// hasKilled reports whether a KILL has ended a command that has arrived at the given time.
func (k *killRecord) hasKilled(arrivedAt time.Duration) bool {
	return k.announcedAt > arrivedAt && (k.executedAt > arrivedAt || (k.expected() && !isRecent(k.announcedAt, time.Since(started))))
}

// mayHaveKilled is like hasKilled, for a command whose server was lost, possibly together with the result of a KILL.
func (k *killRecord) mayHaveKilled(arrivedAt time.Duration) bool {
	return k.expected() || k.executedAt > arrivedAt
}

// suspects reports whether a KILL with an unknown target may be meant for a command that has arrived at the given time.
func (k *killRecord) suspects(arrivedAt time.Duration) bool { return k.indirectAt > arrivedAt }

// endsSession reports whether a KILL explains why the server has closed the connection.
func (k *killRecord) endsSession() bool {
	return k.connections > 0 && isRecent(k.announcedAt, time.Since(started))
}

// mayHaveEnded reports whether a KILL may be the reason why the session has lost its server at the given time.
func (k *killRecord) mayHaveEnded(lostAt time.Duration) bool {
	return (k.connections > 0 && isRecent(k.announcedAt, lostAt)) || isRecent(k.indirectAt, lostAt)
}

// A server ignores a KILL QUERY for a statement that it has not begun. After a change of master, a KILL and its target are often
// released at the same moment. If the target has waited, and was sent within killRaceWindow before the KILL, the KILL is
// therefore repeated every holdInterval for that long.
const killRaceWindow = 500 * time.Millisecond

// recordKill applies the announcement of a KILL, or its result, to the session. The caller holds mu.
func (s *session) recordKill(k Kill) {
	d := &s.dispatcher
	s.kill.expect(k)
	s.changed.Broadcast()
	sent := d.current.State == lifecycle.Sent
	switch {
	case k.Failed:
	case !k.Done && sent: // with semisynchronous replication, a statement that is killed at its commit gets another error
		s.conversation.ExpectKill(&errKilled)
	case !k.Done:
	case !k.Query, s.stages.stream.independent:
		s.stop(ending{kind: endClosed, reason: whyKilled})
	case s.split.running:
		s.split.dropLink()
	case sent && d.sentTime-d.current.arrivedAt >= minWait && s.kill.announcedAt-d.sentTime < killRaceWindow:
		s.repeatKill(d.current.arrivedAt, time.Now().Add(killRaceWindow))
	}
}

// repeatKill interrupts the command that has arrived at the given time until it ends, or the limit has passed.
func (s *session) repeatKill(arrivedAt time.Duration, limit time.Time) {
	time.AfterFunc(holdInterval, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		c := &s.dispatcher.current
		if s.ending == nil && c.arrivedAt == arrivedAt && c.State == lifecycle.Sent && s.kill.hasKilled(arrivedAt) && time.Now().Before(limit) {
			s.startKill(true)
			s.repeatKill(arrivedAt, limit)
		}
	})
}

// endIfKilled ends a session whose server has closed the connection because of a KILL.
//
// The proxy does not know the target of a KILL in a stored program. That matters only during a
// drain, when a killed session would otherwise continue on the next master. During a drain,
// endIfKilled therefore assumes a KILL if the server has closed the connection in the middle of a
// command, and still accepts new connections.
func (s *session) endIfKilled() {
	s.mu.Lock()
	announced := s.kill.endsSession()
	suspected := s.ending == nil && s.server != nil && s.target.Kind == RouteLocal && s.conversation.ClientBusy() && s.port.drain.Load() != nil
	s.mu.Unlock()
	switch {
	case announced:
		s.finish(ending{kind: endClosed})
	case suspected && s.port.proxy.serverResponds():
		s.finish(ending{kind: endClosed, failure: outcomeUnknown("the server has closed the connection")})
	}
}

// serverResponds reports whether the local server accepts a connection.
func (p *Proxy) serverResponds() bool {
	c, err := net.DialTimeout("unix", p.opt.Socket, p.opt.DialLimit)
	if err != nil {
		return false
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(p.opt.DialLimit))
	_, err = c.Read(make([]byte, 1))
	return err == nil
}
