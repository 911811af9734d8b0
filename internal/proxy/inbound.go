package proxy

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/proc"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/header"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// inbound reads from a session's client: first a PROXY protocol header, if any, and then MySQL
// packets.
type inbound struct {
	s *session

	identified chan struct{} // closed when the header has been read, or is known to be absent
	loginSent  chan struct{} // closed when the login has been sent to the server, after which TLS can no longer begin
	loginOnce  sync.Once
	trusted    bool          // the peer is a trusted load balancer, so the connection must begin with a PROXY protocol header
	stopped    chan struct{} // closed when the client is no longer read
	unsent     []byte        // bytes that were read but not forwarded when the session ended

	// The session's mu guards the following fields.
	packets protocol.Assembler
	backlog bool // more bytes follow the current command, or the packet that is being handled
	eof     bool // the client has closed its side

	poolCheck poolCheck
}

func (in *inbound) run() {
	proc.ReserveStack()
	src := newConnReader(in.s.client)
	b, err := in.start(src)
	if err != nil || len(b) == 0 {
		in.closed(err)
		in.proceed(src, false)
		return
	}
	in.proceed(src, in.accept(b))
}

// proceed goes on reading from the client if that is wanted. The reading can outlast the call.
func (in *inbound) proceed(src *connReader, wanted bool) {
	s := in.s
	src.release()
	if !wanted {
		close(in.stopped)
		return
	}
	if src.conn != s.client { // TLS or compression has begun
		src = newConnReader(s.client)
	}
	src.each(func(b []byte) bool {
		wanted = in.accept(b)
		return wanted && src.conn == s.client
	}, func(stopped bool, err error) {
		if !stopped {
			in.closed(err)
		}
		in.proceed(src, stopped && wanted)
	})
}

// start waits until the server is connected, and returns the client's first bytes after any PROXY
// protocol header.
func (in *inbound) start(src *connReader) ([]byte, error) {
	b, err := src.next()
	switch {
	case err != nil || len(b) == 0:
	case in.trusted || header.StartsV2(b):
		b, err = in.readHeader(src, bytes.Clone(b))
	default:
		close(in.identified)
	}
	if err != nil || len(b) == 0 {
		return nil, err
	}
	in.s.mu.Lock()
	opened := in.s.opened
	in.s.mu.Unlock()
	select {
	case <-opened:
		return b, nil
	case <-in.s.done:
		return nil, errInterrupted
	}
}

// readHeader reads the header of a load balancer or a member, and returns the bytes after it.
func (in *inbound) readHeader(src *connReader, buf []byte) ([]byte, error) {
	s := in.s
	for {
		src.release()
		o, n, err := in.parseHeader(buf)
		if err != nil {
			s.port.proxy.log.Warn("PROXY protocol header refused", "port", s.port.name, "from", s.socket.RemoteAddr().String(), "err", err)
			s.finish(ending{kind: endRefused, failure: failure(wire.CodeBadHandshake, stateRefused, err.Error())})
			return nil, err
		}
		if n > 0 {
			in.identify(o)
			if n < len(buf) {
				return buf[n:], nil
			}
			return src.next()
		}
		b, err := src.next()
		if err != nil || len(b) == 0 {
			return nil, err
		}
		buf = append(buf, b...)
	}
}

// parseHeader parses the PROXY protocol header at the start of b, and returns its length n. If the
// header is still incomplete, n is 0.
func (in *inbound) parseHeader(b []byte) (o origin, n int, err error) {
	if in.trusted {
		if o.source, n, err = header.ParseBalancer(b); n == 0 || !header.IsHop(b[:n]) {
			return o, n, err
		}
	}
	o.hop, n, err = header.ParseHop(b, in.s.port.proxy.opt.VerificationKeysOf)
	return o, n, err
}

// identify records the client's address and the forwarding member from a PROXY protocol header. If
// the header shows that another member has already forwarded the session, identify aborts any
// connection that this node has opened to forward the session again. A session may be forwarded
// only once.
func (in *inbound) identify(o origin) {
	s := in.s
	s.mu.Lock()
	defer s.mu.Unlock()
	s.origin = o
	s.decideRole()
	close(in.identified)
	if !o.isForwarded() {
		return
	}
	s.port.stats.hops.Add(1)
	if !s.sentFirst {
		s.port.proxy.lateHopAt.Store(new(time.Now()))
	}
	switch {
	case s.role == roleForwardedRead && s.port.proxy.refusesForwardedReads():
		s.stop(ending{kind: endRefused, failure: refusal(s.port.name, "its data is stale", 0)})
	case s.target.isRemote() && s.server != nil:
		s.stop(ending{kind: endRefused})
	case s.target.isRemote() && s.attempt != nil:
		s.attempt()
	case s.greeted:
		close(s.lateHop)
	}
}

// accept handles bytes from the client. It returns false if the caller must stop reading.
func (in *inbound) accept(b []byte) bool {
	in.s.port.stats.fromClient.Add(uint64(len(b)))
	ok := true
	for ok && len(b) > 0 {
		b, ok = in.next(b)
	}
	in.unsent = append(in.unsent, b...)
	return ok
}

// next handles the bytes up to the end of the next packet, and returns the rest.
func (in *inbound) next(b []byte) (rest []byte, ok bool) {
	s := in.s
	s.mu.Lock()
	s.activity++
	phase := s.handshake.Phase
	server := s.server
	local := s.target.Kind == RouteLocal
	if s.ending == nil && s.source != nil {
		s.mu.Unlock()
		return in.nextForSource(b)
	}
	if ended := s.ending != nil; ended || phase == protocol.PhaseOpaque {
		if !ended {
			s.sampleOpaque()
		}
		s.mu.Unlock()
		if ended {
			return b, false
		}
		if local {
			s.port.stats.queries.Add(1)
		}
		return nil, in.passOpaque(server, b)
	}
	packet, rest := in.packets.Next(b)
	in.backlog = len(rest) > 0
	if packet != nil && s.handshake.Compression != 0 {
		s.conversation.Renumber(packet)
	}
	switch {
	case packet == nil:
		ok = phase == protocol.PhaseCommand || in.packets.Expected() <= protocol.MaxLoginPacket || !s.stop(ending{kind: endRefused})
		s.mu.Unlock()
		return nil, ok
	case phase < protocol.PhaseAuth, phase == protocol.PhaseAuth && packet[3] != 0:
		s.mu.Unlock()
		s.continueCompressedExchange()
		return in.login(packet, rest)
	case s.conversation.Continue(packet):
		s.mu.Unlock()
		s.continueCompressedExchange()
		_, _ = server.Write(packet) // a failure is detected by the next read from the server
		return rest, true
	}
	if s.migration.stage == detached && !s.migration.clientWaits() && len(packet) > wire.HeaderSize && packet[wire.HeaderSize] == wire.ComQuit {
		s.stop(ending{kind: endClosed})
		s.mu.Unlock()
		return nil, false
	}
	in.poolCheck.observe(packet)
	received := s.receive(packet)
	s.mu.Unlock()
	if !received {
		return slices.Concat(packet, rest), false
	}
	s.beginCompressedResponse()
	if local && len(packet) > wire.HeaderSize && (packet[wire.HeaderSize] == wire.ComQuery || packet[wire.HeaderSize] == wire.ComStmtExecute) {
		s.port.stats.queries.Add(1)
	}
	if s.refuseReservedUser(packet) || s.refuseChangeOfHost(packet) || s.refuseBlockedUser(packet) || !s.dispatcher.submit(packet, fromClient) {
		return slices.Concat(packet, rest), false
	}
	return rest, true
}

// passOpaque forwards the client's bytes to the server without parsing them, as for a clone
// or an external server.
func (in *inbound) passOpaque(server net.Conn, b []byte) bool {
	if in.s.awaitRecovery(in.s.done) && hungUp(in.s.socket) {
		in.s.finish(ending{kind: endClosed})
		return false
	}
	in.loginDone()
	_, err := server.Write(b)
	return err == nil
}

func (in *inbound) loginDone() { in.loginOnce.Do(func() { close(in.loginSent) }) }

// login handles a packet of the handshake.
func (in *inbound) login(packet, rest []byte) ([]byte, bool) {
	s, h := in.s, &in.s.handshake
	if in.requestsEncryption(packet) {
		login, err := in.acceptEncryption(bytes.Clone(rest))
		if err != nil {
			in.failLogin(err)
			return nil, false
		}
		return login, true
	}
	packet, err := s.chooseHost(packet)
	if err != nil {
		s.finish(ending{kind: endRefused})
		return nil, false
	}
	if err := s.encryptForLogin(packet); err != nil {
		in.failLogin(err)
		return nil, false
	}
	s.mu.Lock()
	// If another member forwards the session, leave compression to the server. If this proxy
	// compressed the stream, the out-of-band messages for the forwarding member (see
	// protocol.Message) would be compressed too.
	h.PassCompression = s.isForwarded()
	h.Track = s.port.rw && s.port.proxy.opt.Inspector != nil && s.role.tracksState()
	first, seq := h.Phase == protocol.PhaseLogin, packet[3]+1
	step, err := h.FromClient(packet)
	if _, compressed := s.client.(*wire.Compressed); h.Compression != 0 && !compressed {
		s.client = wire.NewCompressed(s.client, h.Compression)
	}
	server, user := s.server, h.Login.User
	s.mu.Unlock()
	if err == nil && !step.StartTLS && first {
		err = s.checkLoginHost(user, seq)
	}
	if err == nil && !step.StartTLS && first {
		s.stages.login.await(s)
		err = s.checkLoginBlock(seq)
	}
	if err == nil && !step.StartTLS {
		err = cmp.Or(s.admitLogin(user, packet[3]+1), s.admitLink())
	}
	if step.StartTLS {
		socket.HandOff(s.socket)
		rest, err = in.startTLS(bytes.Clone(rest))
	}
	if len(step.ToClient) > 0 {
		err = errors.Join(err, s.write(step.ToClient))
	}
	if err != nil {
		in.failLogin(err)
		return nil, false
	}
	if len(step.ToServer) > 0 && server != nil {
		in.loginDone()
		_, _ = server.Write(step.ToServer) // a failure is detected by the next read from the server
	}
	return rest, true
}

func (in *inbound) failLogin(err error) {
	s := in.s
	s.port.proxy.log.Debug("login failed", "port", s.port.name, "client", s.addr(), "err", err)
	s.finish(ending{kind: endRefused, cause: err})
}

// closed handles the end of the client's stream. A client that has only half-closed its connection
// still gets the server's response. A session whose connection breaks during a command also lasts until that
// response, because the server goes on with the command, and listings and rules must still reach it.
func (in *inbound) closed(err error) {
	s := in.s
	s.mu.Lock()
	in.eof = err == nil || errors.Is(err, io.EOF) || (s.ending == nil && s.conversation.ClientBusy() && !s.conversation.Streaming())
	half, ok := s.server.(halfCloser)
	ok = ok && in.eof && s.migration.stage == attached
	server, quits := s.server, s.role == roleLink && s.dispatcher.ready()
	s.mu.Unlock()
	if !ok {
		s.finish(ending{kind: endClosed})
		return
	}
	if quits { // the splitting port just closes its connection; send COM_QUIT, or the server counts an aborted connection
		_, _ = server.Write(wire.AppendPacket(nil, 0, []byte{wire.ComQuit}))
	}
	in.loginDone()
	s.closeServerWrite(half)
}

// quiet reports whether no client command is pending or partially received. The caller holds mu.
func (in *inbound) quiet() bool {
	return in.packets.Expected() == 0 && !in.s.hasNewCommand() && !unread(in.s.socket)
}

// skipLongCommand discards the rest of a multi-packet command that was not forwarded, so that the
// client finishes sending and can read the error. It returns the number of packets that followed
// the first packet.
func (in *inbound) skipLongCommand() (skipped byte) {
	if len(in.unsent) <= wire.MaxPayload || wire.PayloadLen(in.unsent) != wire.MaxPayload || in.s.isForwarded() {
		return 0
	}
	_ = in.s.client.SetReadDeadline(time.Now().Add(returnTimeout))
	rest := io.MultiReader(bytes.NewReader(in.unsent), in.s.client)
	in.unsent = nil
	for head := make([]byte, wire.HeaderSize); ; skipped++ {
		if _, err := io.ReadFull(rest, head); err != nil {
			return skipped
		}
		if n, _ := io.CopyN(io.Discard, rest, int64(wire.PayloadLen(head))); n < wire.MaxPayload {
			return skipped
		}
	}
}

// linger reads and discards any bytes that the client sends after the session has ended. Closing a
// socket with unread bytes would reset the connection, and the client could lose the last response.
func (in *inbound) linger() {
	s := in.s
	s.mu.Lock()
	rest := io.MultiReader(bytes.NewReader(slices.Concat(in.packets.Flush(), in.unsent)), s.client)
	parsed := s.handshake.Phase == protocol.PhaseCommand
	s.mu.Unlock()
	_ = s.client.SetReadDeadline(time.Now().Add(lingerTimeout))
	for head := make([]byte, wire.HeaderSize+1); ; {
		if _, err := io.ReadFull(rest, head); err != nil {
			return
		}
		if parsed && protocol.HasResponse(head[wire.HeaderSize]) {
			s.port.stats.late.Add(1)
		}
		_, _ = io.CopyN(io.Discard, rest, int64(wire.PayloadLen(head))-1) // the next read reports a failure
	}
}
