package proxy

import (
	"bytes"
	"net"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// When the master is lost, an interrupted statement is normally sent to the next master. A
// statement that was killed must never be sent again. Each KILL is therefore announced to all nodes
// before the server executes it, so that the node that would repeat the statement knows of the
// KILL; see Proxy.ExpectKill.

// killNoticeAge is how long a session remembers that a KILL has been announced. After that time,
// the proxy assumes that the KILL can no longer take effect.
const killNoticeAge = 3 * time.Second

// errKilled is the response to a killed statement whose own response was lost with the master.
var errKilled = wire.Error{Code: wire.CodeInterrupted, State: "70100", Message: "Query execution was interrupted"}

// killState is what a session knows about KILL statements. The session's mu guards it.
type killState struct {
	// The fields queries and connections count the announced KILL QUERY and KILL CONNECTION
	// statements that may have affected the current command. The last announcement arrived at the
	// time in the field "announced".
	queries, connections int32
	announced            time.Time
	// suspected is set if a KILL with an unknown target was announced since the current command began.
	suspected   bool
	suspectedAt time.Time
	// listed is set if the session has read the process list of its server.
	listed bool
	// knowsID is set if the session has called CONNECTION_ID().
	knowsID bool
}

// maxListingLength is the longest command that is searched for a reference to the process list or
// to CONNECTION_ID().
const maxListingLength = 2048

// expect records that a KILL of this session has been announced. If kill.Failed is set, the server
// has denied the KILL, and expect withdraws the earlier announcement.
func (k *killState) expect(kill Kill) {
	n := &k.connections
	if kill.Query {
		n = &k.queries
	}
	if kill.Failed {
		*n = max(0, *n-1)
		return
	}
	*n++
	k.announced = time.Now()
}

func (k *killState) expected() bool { return k.queries+k.connections > 0 }

// observe is called for each command packet from the client. It forgets expired KILL announcements,
// and notes whether the command reads the process list or calls CONNECTION_ID().
func (k *killState) observe(packet []byte) {
	k.suspected = false
	if k.expected() && time.Since(k.announced) > killNoticeAge {
		k.queries, k.connections = 0, 0
	}
	if len(packet) <= maxListingLength {
		k.listed = k.listed || bytes.Contains(packet, []byte("rocesslist")) || bytes.Contains(packet, []byte("ROCESSLIST"))
		k.knowsID = k.knowsID || bytes.Contains(packet, []byte("onnection_id(")) || bytes.Contains(packet, []byte("ONNECTION_ID("))
	}
}

// endsSession reports whether a KILL explains why the server has closed the connection.
func (k *killState) endsSession() bool {
	return k.connections > 0 && time.Since(k.announced) <= killNoticeAge
}

// mayHaveEnded reports whether a KILL may be the reason why the session loses its server now.
func (k *killState) mayHaveEnded() bool {
	return k.endsSession() || time.Since(k.suspectedAt) <= killNoticeAge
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
