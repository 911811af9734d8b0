package proxy

import (
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/proc"
	"github.com/phxsql/phxsql/internal/proxy/lifecycle"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// greet relays the greeting of the session's first server to the client. The parameter b holds the bytes
// that have already been read from the server.
func (s *session) greet(b []byte) sequel {
	s.mu.Lock()
	down := s.serverReader // keep a copy: once the client has the greeting, it can start TLS, which replaces s.serverReader
	s.mu.Unlock()
	defer down.release()
	var greeting []byte
	if again, ok := s.markGreeting(nil); !ok {
		return connectAgainIf(again)
	}
	for {
		greeting = append(greeting, b...)
		if !s.deliver(b) {
			return connectAgainIf(s.migration.inProgress())
		}
		down.release()
		if len(greeting) > wire.HeaderSize && len(greeting) >= wire.HeaderSize+wire.PayloadLen(greeting) {
			break
		}
		if b, _ = down.next(); len(b) == 0 {
			return endSession
		}
	}
	if _, ok := wire.ParseGreeting(greeting[wire.HeaderSize:]); !ok {
		return relayServer
	}
	// Do not read from the server until the client's login packet has been sent to the server,
	// because the server connection may switch to TLS.
	for late := s.lateHop; ; late = nil {
		select {
		case <-s.inbound.loginSent:
			return relayServer
		case <-late: // the hop header arrived late, so resend the greeting; the forwarding member discards the first copy
			s.port.ids.repeatHandshakeID(s, greeting)
			if again, ok := s.markGreeting(greeting); !ok {
				return connectAgainIf(again)
			}
		case <-s.done:
			return endSession
		}
	}
}

// markGreeting sends a marker message, followed by the greeting b, to the member that forwards the
// session. The marker tells that member where the greeting begins.
//
// The forwarding member's hop header, which has the client's address, can arrive late. The server
// connection may then already have been opened with the member's address instead of the client's.
// In that case, markGreeting closes the server connection, sends nothing, and sets the result
// "again". The session must then reconnect.
func (s *session) markGreeting(b []byte) (again, ok bool) {
	s.mu.Lock()
	marks := s.isForwarded()
	again = marks && s.serverSeenAddr.IsValid() && s.serverSeenAddr != s.hop.Client && s.ending == nil
	s.greeted = !again
	if again {
		_ = s.server.Close()
		s.server, s.handshake = nil, protocol.Handshake{}
		s.opened, s.lateHop = make(chan struct{}), make(chan struct{})
	}
	s.mu.Unlock()
	return again, !again && (!marks || s.write(append(protocol.Marker.Append(nil), b...)) == nil)
}

// relay forwards the server's bytes to the client. When the server connection has ended, it calls leave, in
// general after relay has returned.
func (s *session) relay(leave func(sequel)) {
	reader := s.serverReader
	reader.each(s.deliver, func(stopped bool, _ error) {
		proc.ReserveStack()
		reader.release()
		if s.isIndependent() {
			<-s.done
		} else if !stopped {
			s.endIfKilled()
			s.migration.serverClosed()
		}
		leave(connectAgainIf(s.migration.inProgress()))
	})
}

// deliver passes bytes from the server to the client. It returns false if the caller must stop
// reading.
func (s *session) deliver(b []byte) bool {
	gated := s.port.gated(s.target)
	chosen := s.port.chosen(gated) // read the log position first: if the gate is open afterward, the position belongs to this node's epoch as master
	if gated && !s.port.proxy.opt.Gate() && !s.awaitGate() {
		return false
	}
	s.mu.Lock()
	if s.ending != nil || s.server == nil {
		s.mu.Unlock()
		return false
	}
	client, server := s.client, s.server
	step := s.parseServerBytes(b, chosen)
	out := step.ToClient
	unconfirmed := s.takeUnconfirmedRead()
	fresh := len(out) > 0 && !s.conversation.Pending() && s.stages.unconfirmed.Swap(false)
	ends := s.ending != nil
	stays := s.server != nil
	if ends {
		out = append(out, s.showPackets(s.lastPacket(), true)...)
	}
	ordered := len(out) == 0 || s.writing.TryLock() // lock s.writing while mu is still held, so that a later response cannot overtake this response
	s.mu.Unlock()
	if len(step.ToServer) > 0 {
		_, _ = server.Write(step.ToServer) // a failure is detected by the next read from the server
	}
	if len(out) == 0 {
		return stays && !ends
	}
	if !ordered {
		s.serverReader.leave()
		s.writing.Lock()
	}
	defer s.writing.Unlock()
	if fresh && !s.confirmFreshRead() {
		return false
	}
	if step.LoggedIn || step.Refused != nil {
		s.settleLogin(step.Refused)
		out = s.countAttempt(step.Refused, out)
	}
	if unconfirmed {
		go s.confirmRead()
	}
	if ends { // the session closes after this response, and the client must receive EOF together with the response
		cork(s.socket)
	}
	err := s.send(client, out)
	if step.LoggedIn {
		s.startSession()
	}
	return err == nil && stays && !ends
}

// parseServerBytes passes server bytes through the protocol state machines. It can end the session
// or detach it. The caller holds mu.
func (s *session) parseServerBytes(b []byte, chosen uint64) (step protocol.Step) {
	h, c := &s.handshake, &s.conversation
	s.activity++
	if c.Posted() {
		if b = s.dispatcher.skipPosted(b); len(b) == 0 {
			return step
		}
	}
	if h.Phase < protocol.PhaseCommand {
		step, b = s.parseHandshake(b)
	}
	forClient, done := step.LoggedIn || c.ClientBusy(), false
	if h.Phase == protocol.PhaseCommand {
		var err error
		if !s.confineLocked(func() { b, done, err = c.FromServer(b) }) { // its observers apply the statement to the tracked state
			s.ending.reported = true // the client may have a part of a packet
			return protocol.Step{}
		}
		if err != nil {
			s.endForViolation(err)
			return protocol.Step{}
		}
		done = done || step.LoggedIn
	}
	if len(step.ToClient) > 0 {
		b = append(step.ToClient, b...)
	}
	for _, pass := range filters {
		b = pass(s, b, done)
	}
	step.ToClient = b
	if done {
		s.position = chosen
		s.changed.Broadcast()
	}
	if done && forClient {
		cause := serverResponded
		if s.dispatcher.current.State == lifecycle.Answered {
			cause = loginSucceeded
		}
		s.endCommand(cause)
		step.ToClient = s.appendMessages(b)
	}
	s.followUpstream()
	return step
}

// endForViolation ends the session because the server has violated the protocol. The caller holds mu.
func (s *session) endForViolation(err error) {
	s.reportProtocolError(err)
	s.conclude(ending{kind: endCut, failure: outcomeUnknown(err.Error()), reported: true})
}

// parseHandshake consumes the server's bytes that belong to a login, and returns the rest. The caller holds mu.
func (s *session) parseHandshake(b []byte) (step protocol.Step, rest []byte) {
	h := &s.handshake
	greets := h.Phase == protocol.PhaseGreeting
	step, rest = h.FromServer(s.conversation.SkipMessages(b))
	// Give a client of the read-only port a cluster-wide connection ID.
	if greets && h.Phase == protocol.PhaseLogin && !s.port.rw && s.role != roleReadRelay && s.port.proxy.opt.Members != nil {
		s.port.ids.replaceHandshakeID(s, step.ToClient)
	}
	s.authenticated(step)
	return step, rest
}

// followUpstream acts on what the member to which the session is forwarded has reported. The caller holds mu.
func (s *session) followUpstream() {
	switch {
	case s.ending != nil:
	case s.conversation.Upstream.Closed: // only a read-only port ends a session in this way
		s.conclude(ending{kind: endDrained, failure: notExecuted("the member that served it is shutting down")})
	case s.handshake.Phase == protocol.PhaseOpaque && s.target.Kind == RouteRemote && s.serverReader.ended():
		s.conclude(ending{kind: endClosed})
	default:
		s.drainer.watchUpstream()
	}
}

// authenticated handles a successful or refused login, if the handshake step reports either result.
// The caller holds mu.
func (s *session) authenticated(step protocol.Step) {
	if step.Refused != nil {
		reportRefusal(s, causeOfResponse(*step.Refused), *step.Refused)
	}
	if !step.LoggedIn {
		return
	}
	h, upstream := &s.handshake, s.conversation.Upstream
	s.conversation = protocol.NewConversation(h.Caps, h.Status, s.viaMember)
	s.conversation.Upstream.Draining = upstream.Draining
	s.dispatcher.loggedIn()
	if c, ok := s.client.(*wire.Compressed); ok {
		c.LoggedIn()
	}
	s.loginState.last = time.Now()
	reportEvent(s, LoggedIn, wire.Error{})
	s.changed.Broadcast()
}

// appendMessages appends the control messages that a forwarding member receives after a response.
// The caller holds mu.
func (s *session) appendMessages(b []byte) []byte {
	if s.role == roleForwarded && s.port.proxy.opt.Outcomes != nil {
		b = protocol.AppendPosition(b, s.position)
	}
	return s.drainer.appendNotice(b)
}

// awaitGate holds a response back while the gate is closed, that is, while this node has no valid
// lease as the master. It returns false if the client must not get the response.
//
// If the gate opens again, the response is safe to send. No other node can have been the master in
// the meantime, because all sessions are closed before the gate opens for a new epoch.
func (s *session) awaitGate() bool {
	s.serverReader.leave()
	for limit := time.Now().Add(gateTimeout); await(nil, s.done, minRetryDelay); {
		if s.port.proxy.opt.Gate() {
			return true
		}
		s.mu.Lock()
		if s.server != nil && time.Now().After(limit) {
			s.migration.evict("this node may no longer be the master (its lease has expired)")
		}
		detached := s.server == nil
		s.mu.Unlock()
		if detached {
			break
		}
	}
	return false
}
