package proxy

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/lifecycle"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// Every node has the replicated log, so the node that a client is connected to serves its binary log stream. The
// session gives up its server when the stream begins, and is then independent: no change of master and no restart
// of a server affects it. See docs/internals/binlog-streams.md, also for the streams that are not independent.
//
// Some readers take a closed connection for an idle one. A stream therefore ends with an error packet, or else
// with a reset.

const (
	// streamGrace is how long a stream that must end may take to complete its current packet.
	streamGrace = 500 * time.Millisecond
	// streamCatchUp is how long a request waits for this node's log, before it is passed to the master. Some readers
	// expect the first event within three seconds.
	streamCatchUp = 2 * time.Second
)

// streamState is a session's state for a binary log stream. The session's mu guards it.
type streamState struct {
	independent bool             // the session has given up its server
	resets      bool             // closing the client's socket resets the connection
	complete    bool             // the Interceptor has sent the stream's last packet
	sent        protocol.Framing // what the Interceptor has sent
	since       time.Time
}

// wantsStream reports whether the client's current command requests a binary log stream. The caller holds mu.
func (s *session) wantsStream() bool {
	c := &s.dispatcher.current
	return s.stages.interception.streaming || (protocol.IsStream(c.code) && c.State != lifecycle.Answered)
}

// mayGiveUpServer reports whether a stream can be independent. A member that forwards its read-write port would
// end the stream with the server, and a session's named locks must last as long as the session. The caller holds mu.
func (s *session) mayGiveUpServer() bool {
	return (s.role == roleClient || s.role == roleForwardedRead) && !s.stages.holding.named
}

// takesStream reports whether this node answers the current command although the session's server is another member's.
func (d *dispatcher) takesStream() bool {
	s, serves := d.s, d.s.port.proxy.opt.ServesStreams
	if !protocol.IsStream(d.payload[0]) || s.target.Kind != RouteRemote || serves == nil {
		return false
	}
	s.mu.Lock()
	independent := s.mayGiveUpServer()
	s.mu.Unlock()
	if !independent {
		return false
	}
	socket.HandOff(s.socket)
	ctx, cancel := s.context(streamCatchUp)
	defer cancel()
	return serves(ctx)
}

// Stream declares that the response is a stream, with which the session ends. Query must not be called afterward. Like MySQL,
// the proxy ignores whatever the client sends during the stream, such as COM_PING. Stream returns the ID under
// which this node lists the session.
//
// If Answer returns an error, the proxy tells the client that the stream has been interrupted.
func (x *Exchange) Stream() (id uint32, err error) {
	s := x.s
	s.mu.Lock()
	s.stages.interception.streaming = true
	s.resetOnClose()
	id, independent := s.handshake.Greeting.Connection, s.mayGiveUpServer()
	s.mu.Unlock()
	x.discarding.Go(func() {
		_, _ = io.Copy(io.Discard, s.client) // returns when the connection is closed, or the session ends
		s.finish(ending{kind: endClosed})
	})
	if independent {
		return s.giveUpServer(id)
	}
	_, _, err = x.Query("SET SESSION wait_timeout = 31536000") // the server's connection stays idle
	return id, err
}

// giveUpServer makes the session independent, and returns the substitute for its connection ID.
func (s *session) giveUpServer(connection uint32) (uint32, error) {
	id := s.port.ids.addSubstitute(s, connection)
	s.mu.Lock()
	if !s.dispatcher.connected() {
		s.mu.Unlock()
		return 0, errDetached
	}
	server := s.server
	s.server = nil
	s.conversation = protocol.Conversation{}
	s.leaveServer()
	s.migration.claim = claim{}
	s.handshake.Greeting.Connection = id // a restarted server gives the old ID to another session
	s.stages.stream.independent = true
	s.stages.stream.since = time.Now()
	s.mu.Unlock()
	_ = server.SetWriteDeadline(time.Now().Add(errorWriteTimeout))
	_, _ = server.Write(wire.AppendPacket(nil, 0, []byte{wire.ComQuit})) // without it, the server only counts an aborted connection
	_ = transportOf(server).Close()
	return id, nil
}

// isIndependent reports whether the session has given up its server for a stream.
func (s *session) isIndependent() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stages.stream.independent
}

// admitStreamed returns how many of the Interceptor's next bytes the client gets. A stream that is ending only
// completes its current payload. The caller holds mu.
func (s *session) admitStreamed(b []byte) int {
	if s.ending != nil {
		return s.stages.stream.sent.Complete(b)
	}
	s.stages.stream.sent.Advance(b)
	return len(b)
}

// resetOnClose lets the client notice the death of this process. The caller holds mu.
func (s *session) resetOnClose() {
	s.stages.stream.resets = true
	socket.ResetOnClose(s.socket, true)
}

// streamSeq returns the sequence number of the stream's next packet, or false within a payload. The caller holds mu.
func (s *session) streamSeq() (byte, bool) {
	if s.conversation.Streaming() {
		return s.conversation.StreamSeq()
	}
	return s.stages.stream.sent.NextSeq()
}

// lastStreamPacket is session.lastPacket for a stream. Its error code is that of a lost connection, because
// python-mysql-replication reconnects after no other. The caller holds mu.
func (s *session) lastStreamPacket() []byte {
	seq, ok := s.streamSeq()
	if !ok || s.stages.stream.complete {
		return nil
	}
	reason := cmp.Or(s.ending.reason, "this node has closed the session")
	text := fmt.Sprintf("the binary log stream was interrupted: %.*s; connect again, to any node", maxReason, reason)
	return wire.AppendError(nil, seq, failure(wire.CodeServerLost, stateLost, text))
}

// Streams lists this node's independent streams. Client.Connection is an ID for EndDetached and KILL.
func (p *Proxy) Streams() []Client {
	var all []Client
	for _, s := range slices.Concat(p.rw.all(), p.ro.all()) {
		s.mu.Lock()
		if s.stages.stream.independent && s.ending == nil {
			all = append(all, s.describeDetached())
		}
		s.mu.Unlock()
	}
	return all
}

// addSubstitute lets KILL find a session by its substitute ID, and returns that ID.
func (l *connectionIDs) addSubstitute(s *session, connection uint32) uint32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(s.ids.known) == 0 { // a session of the read-only port can lack a handshake ID
		l.add(s, connection)
	}
	id := substituteFor(s.ids.known[0])
	l.add(s, id)
	return id
}

// killStream executes a KILL of an independent stream. No server has that session, so the proxy checks the privilege.
func (x *Exchange) killStream(ctx context.Context, k Kill, ownsStream bool) error {
	if !ownsStream {
		_, grants, err := x.Query("SHOW GRANTS")
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(grants, grantsKill) {
			return &wire.Error{Code: wire.CodeKillDenied, State: stateGeneral, Message: fmt.Sprint("You are not owner of thread ", k.ID)}
		}
	}
	x.s.port.proxy.AnnounceKill(ctx, Kill{ID: k.ID, Query: k.Query, Done: true})
	return nil
}

// grantsKill reports whether a row of SHOW GRANTS has the privilege to kill the sessions of other users.
func grantsKill(row [][]byte) bool {
	return slices.Contains(rewrite.GlobalPrivileges(string(row[0])), "CONNECTION_ADMIN")
}
