package proxy

import (
	"context"
	"crypto/x509"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/proc"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// session is one client connection together with its server connection.
//
// A session has two sides. session.serve connects to the server, relays the server's bytes, and closes both
// connections. inbound.run reads from the client. While a side only waits for data, an event loop reads its
// connection, and the side has no goroutine. To end a session, call finish, which wakes both sides.
type session struct {
	port         *port
	socket       net.Conn    // the client's connection as it was accepted
	serverReader *connReader // reads from the server connection
	accepted     time.Time
	sentFirst    bool // the peer had sent bytes when the connection was accepted
	// excess is set if the session was accepted although a limit on the number of sessions had been
	// reached. The client gets this error at its login, unless its user may exceed the limit; see
	// session.admitLogin.
	excess atomic.Pointer[wire.Error]
	// loginAttempt is set while the local server decides a login; see session.countAttempt.
	loginAttempt atomic.Pointer[LoginAttempt]

	opened  chan struct{} // closed when the first server is connected
	lateHop chan struct{} // closed when a hop header arrives after the greeting
	done    chan struct{} // closed when the ending field is set
	gone    chan struct{} // closed when the last byte has been sent to the client

	writing  sync.Mutex // orders the writes to the client
	writeErr error
	// continuation is set until the response to an interrupted batch is complete.
	continuation atomic.Pointer[protocol.Continuation]

	mu sync.Mutex
	// changed is signaled when a response, a dispatch, or a stage of migration ends.
	changed        sync.Cond
	client         net.Conn // the client's socket, wrapped in TLS and compression if they are in use
	server         net.Conn // the server connection; nil while the session has no server
	target         Route
	viaMember      bool // the target is another member's proxy, which sends control messages
	greeted        bool // the greeting is being sent to the client
	loginState     loginState
	role           role
	connected      time.Time          // when the server connection was made
	attempt        context.CancelFunc // interrupts the attempt to connect
	serverSeenAddr netip.AddrPort     // the client address that the local server sees
	// position is the log position that was the newest chosen one when the local server last
	// responded.
	position    uint64
	activity    uint64 // number of reads in both directions
	ending      *ending
	certificate *x509.Certificate // the client's certificate, if the proxy terminates its TLS
	ids         sessionIDs
	kill        killRecord
	source      *sourceRelay // nil unless the target is an external server
	origin

	handshake    protocol.Handshake
	conversation protocol.Conversation
	inbound      inbound
	dispatcher   dispatcher
	stages       stageStates
	migration    migration
	drainer      drainer
	leaving      leaving
	split        splitState
}

// endKind classifies why a session ended, for the statistics.
type endKind uint8

const (
	endClosed  endKind = iota // closed by the client or the server
	endCut                    // ended by Cut, a lost lease or a change of master
	endDrained                // ended by Drain
	endRefused                // refused because of a missing route, a bad header or a failed login
)

// ending describes why a session ends, and which error its client receives.
type ending struct {
	kind endKind
	// failure is the error for a client that is waiting for a response; an empty value means no
	// error. If the flag "always" is true, the error is also sent to an idle client. That client
	// reads the error as the response to its next command.
	failure  wire.Error
	always   bool
	reported bool // the client must get no further packet about the end; see session.lastPacket
	// closing is set when the session's final error packet is about to be written. That write has
	// its own time limit, so session.interrupt must not abort it.
	closing bool
	cause   error  // why the session was refused before its login, if known; see causeOfEnding
	reason  string // for the client of a binary log stream, which does not get the failure; see session.lastStreamPacket
}

func newSession(pt *port, c net.Conn) *session {
	c = pt.proxy.loops.Watch(c)
	s := &session{
		port: pt, accepted: time.Now(), socket: c, client: c,
		opened: make(chan struct{}), lateHop: make(chan struct{}), done: make(chan struct{}), gone: make(chan struct{}),
	}
	s.inbound = inbound{s: s, trusted: pt.proxy.trusts(c), identified: make(chan struct{}), loginSent: make(chan struct{}), stopped: make(chan struct{})}
	s.changed.L = &s.mu
	s.dispatcher.s = s
	s.migration.s = s
	s.drainer.s = s
	return s
}

// addr returns the client's real address, even if another member forwards the session.
func (s *session) addr() string {
	if a := s.from(); a.IsValid() {
		return a.String()
	}
	return s.socket.RemoteAddr().String()
}

// from returns the client's real address as a netip.AddrPort. The result is invalid if the
// connection does not use TCP.
func (s *session) from() netip.AddrPort {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.address(s.socket)
}

// run starts to serve a new session.
func (s *session) run() {
	proc.ReserveStack()
	go s.inbound.run()
	s.awaitHop()
	s.serve()
}

// sequel says how a session goes on after a server's greeting has been handled.
type sequel uint8

const (
	endSession sequel = iota
	connectAgain
	relayServer
)

func connectAgainIf(again bool) sequel {
	if again {
		return connectAgain
	}
	return endSession
}

// serve connects the session to a server, and ends the session if there is none. When a server's connection
// ends and the session can migrate, serve is called again.
func (s *session) serve() {
	migrating := s.migration.inProgress()
	if s.hasEnded() || (migrating && !s.migration.review()) {
		s.end()
		return
	}
	if migrating && s.migration.deferIfIdle(s.serve) {
		return
	}
	first, ok := s.connect()
	if !ok && migrating && !s.hasEnded() {
		go s.serve()
		return
	}
	if !ok {
		s.end()
		return
	}
	s.port.stats.open.Add(1)
	stopTimers := s.limitLogin()
	leave := func(next sequel) {
		stopTimers()
		s.port.stats.open.Add(-1)
		if next == connectAgain {
			go s.serve()
		} else {
			s.end()
		}
	}
	handle := s.greet
	if migrating {
		handle = s.migration.resume
	}
	if next := handle(first); next == relayServer {
		s.relay(leave)
	} else {
		leave(next)
	}
}

func (s *session) hasEnded() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ending != nil
}

// finish ends the session as described by e, and wakes both of its sides. It returns false if the
// session was already ending.
func (s *session) finish(e ending) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stop(e)
}

// stop is like finish, but the caller holds mu.
func (s *session) stop(e ending) bool {
	if s.ending != nil {
		return false
	}
	s.conclude(e)
	s.interrupt()
	return true
}

// conclude marks the session as ended and stops reading from the client, but lets a write to the
// client complete. The caller holds mu.
func (s *session) conclude(e ending) {
	s.ending = &e
	close(s.done)
	s.migration.expedite() // a deferred session has no goroutine that could close it
	s.changed.Broadcast()
	_ = s.client.SetReadDeadline(past)
}

// interrupt ends all I/O of the session. The caller holds mu.
func (s *session) interrupt() {
	if s.ending != nil && s.ending.closing {
		return
	}
	if s.attempt != nil {
		s.attempt()
	}
	s.split.dropLink()
	if s.wantsStream() {
		_ = s.client.SetWriteDeadline(time.Now().Add(streamGrace))
	} else {
		_ = s.client.SetDeadline(past)
	}
	if s.server != nil {
		_ = s.server.SetDeadline(past)
	}
}

// context returns a context that is canceled when the session ends or limit elapses.
func (s *session) context(limit time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	go func() {
		select {
		case <-s.done:
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}

// cut disconnects the session from its server, and returns true if the session ends as a result. A
// session that is still connecting restarts its connection attempt.
func (s *session) cut(reason string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.disconnect(reason)
}

// disconnect disconnects the session from its server, and returns true if the session ends as a
// result. Unlike session.cut, it requires the caller to hold mu.
func (s *session) disconnect(reason string) bool {
	switch {
	case s.server == nil && s.attempt != nil:
		s.attempt()
	case s.server == nil:
	case s.ending != nil: // the session is already ending; do not wait for a slow client
		s.interrupt()
	default:
		return !s.migration.evict(reason)
	}
	return false
}

// routeChanged notifies the session that its port now routes to r.
func (s *session) routeChanged(r Route) {
	const reason = "another node is the master now"
	s.mu.Lock()
	defer s.mu.Unlock()
	switch server := s.server; {
	case s.target.sameTarget(r), !s.port.rw:
	case server == nil && s.attempt != nil:
		s.attempt()
	case server == nil, r.Kind == RouteNone:
	case s.viaMember && (s.conversation.ClientBusy() || s.handshake.Phase != protocol.PhaseCommand):
		time.AfterFunc(oldMasterGrace, func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			if s.server == server {
				s.migration.evict(reason)
			}
		})
	default:
		s.migration.evict(reason)
	}
}

// shutdown ends the session because the node is stopping.
func (s *session) shutdown() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.abort("this node is shutting down")
}

// abort ends the session at once, and returns false if it was already ending. The caller holds mu.
func (s *session) abort(reason string) bool {
	f := outcomeUnknown(reason)
	if s.server == nil && s.interruption() == nil {
		f = failure(wire.CodeShutdown, stateLost, reason+", and no server was reached yet: connect again, or to another node")
	}
	return s.stop(ending{kind: endCut, failure: f, reason: reason})
}

// end closes both connections.
func (s *session) end() {
	defer s.port.proxy.running.Done()
	s.finish(ending{kind: endClosed})
	s.mu.Lock()
	why := *s.ending
	if s.server != nil {
		s.closeServer()
	}
	s.leaveServer()
	s.mu.Unlock()
	<-s.inbound.stopped
	skipped := s.inbound.skipLongCommand()
	s.mu.Lock()
	s.leaveServer() // a stage may have been running until now
	s.ending.closing = true
	_ = s.client.SetWriteDeadline(time.Now().Add(errorWriteTimeout))
	last := s.lastPacket()
	_, betweenPackets := s.streamSeq()
	resets := s.stages.stream.resets
	if len(last) > 0 && s.interruption() == nil && !s.conversation.ClientBusy() && !s.stages.interception.streaming {
		last[3] += skipped
		s.numberCompressedError()
	}
	s.showPackets(last, true)
	s.endCommand(sessionEnded)
	reportEnd(s, why)
	s.mu.Unlock()
	s.port.stats.ended(why.kind)
	if len(last) > 0 {
		_ = s.write(last)
	}
	conn, intact := s.closable()
	if resets && intact && betweenPackets {
		resets = false
		socket.ResetOnClose(s.socket, false)
	}
	if h, ok := conn.(halfCloser); ok && !resets {
		_ = h.CloseWrite()
	}
	s.port.proxy.log.Debug("session ended", "port", s.port.name, "client", s.addr(), "reason", why.failure.Message)
	s.port.remove(s)
	close(s.gone)
	s.reportEarlyRefusal()
	s.keepUnconfirmedPassword()
	if resets {
		_ = s.socket.Close()
		return
	}
	s.inbound.linger()
	_ = conn.Close()
}

// closable returns the layer of the client's connection that must be closed, and whether all writes have succeeded. A failed
// write can leave a partial TLS record, of which the client would take the alert that closes TLS for the rest.
func (s *session) closable() (conn net.Conn, intact bool) {
	s.writing.Lock()
	defer s.writing.Unlock()
	if s.writeErr != nil {
		return s.socket, false
	}
	return s.client, true
}

// lastPacket returns the packet that tells the client why the session has ended. The packet is
// sent at most once, and only if the protocol allows a packet at this point. The caller holds mu.
func (s *session) lastPacket() []byte {
	if s.ending.reported {
		return nil
	}
	s.ending.reported = true
	seq, ok := s.conversation.ErrorSeq()
	switch i := s.interruption(); {
	case s.wantsStream():
		return s.lastStreamPacket()
	case s.drainer.endsWithMarker():
		return protocol.Marker.Append(nil)
	case s.ending.failure.Code == 0, s.stages.interception.responding:
		return nil
	case s.ending.kind == endCut && (s.role == roleForwarded || s.role == roleLink):
		// Send no error, because the forwarding member looks up the command's outcome in the log.
		return nil
	case s.handshake.Phase != protocol.PhaseCommand:
		seq, ok = s.handshake.ErrorSeq()
	case i != nil:
		seq = i.seq
	case !s.conversation.ClientBusy():
		ok = s.ending.always || s.hasNewCommand()
	}
	if !ok {
		return nil
	}
	if seq == 0 {
		return wire.AppendError(nil, seq, inPlaceOfGreeting(s.ending.failure))
	}
	return wire.AppendError(nil, seq, s.ending.failure)
}

// write sends the proxy's own packets to the client, after any server data that is currently being
// written.
func (s *session) write(b []byte) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	return s.send(s.client, b)
}

// send writes b to the client. The caller holds the mutex s.writing. After a failed write, the
// client may have received a partial packet, so all later writes fail too.
func (s *session) send(client net.Conn, b []byte) error {
	if s.writeErr == nil {
		b, s.writeErr = s.renumber(b)
	}
	if s.writeErr == nil {
		s.port.stats.toClient.Add(uint64(len(b)))
		_, s.writeErr = client.Write(b)
	}
	return s.writeErr
}
