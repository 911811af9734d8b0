package proxy

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/credential"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/header"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// While the cluster replicates from a source, the proxy relays its clients to that server. It
// terminates the client's TLS, and connects to the source with the import's TLS. The source
// therefore sees the node's address and the node's TLS, which can select another account or satisfy
// a requirement that the client does not meet. Each login and each COM_CHANGE_USER must pass
// Source.Admit before the source gets it.
//
// Commands and responses are relayed unchanged. Compression is not offered, because it would hide
// COM_CHANGE_USER.

// Source is the server of a RouteExternal.
type Source interface {
	// TLS returns the configuration for TLS to the source, on behalf of a client that uses TLS or
	// not. The result is nil if the connection needs no TLS.
	TLS(secure bool) (*tls.Config, error)
	// Admit returns an error unless the source may decide the login. A *wire.Error in its chain is
	// sent to the client.
	Admit(ctx context.Context, login credential.RelayedLogin) error
}

// admitTimeout limits a call of Source.Admit.
const admitTimeout = 5 * time.Second

var errNotAdmitted = errors.New("the node cannot check the login against that server's accounts")

// sourceRelay is the state of a session on a RouteExternal, whose own handshake stays in
// protocol.PhaseOpaque. The session's mu guards it.
type sourceRelay struct {
	handshake protocol.Handshake
	tap       tap
	admitted  bool // the first login has passed Source.Admit
	encrypted bool // the connection to the source uses TLS
}

func newSourceRelay(p *Proxy) *sourceRelay {
	config := protocol.Config{RequireTLS: p.requireTLS.Load(), OverTCP: true, NoCompression: true}
	return &sourceRelay{handshake: protocol.Handshake{Config: config}, tap: tap{proxy: p}}
}

// relayResponse is the filter that handles the bytes of a source.
func (s *session) relayResponse(part []byte, _ bool) []byte {
	r := s.source
	if r == nil {
		return part
	}
	step, rest := r.handshake.FromServer(part)
	if step.LoggedIn {
		r.tap.loggedIn(&r.handshake)
	}
	if len(rest) > 0 && !s.confineLocked(func() { r.tap.fromServer(rest) }) {
		return nil
	}
	if len(step.ToClient) == 0 {
		return rest
	}
	return append(step.ToClient, rest...)
}

// nextForSource is like inbound.next, for a session on a RouteExternal.
func (in *inbound) nextForSource(b []byte) (rest []byte, ok bool) {
	s := in.s
	s.mu.Lock()
	r := s.source
	packet, rest := in.packets.Next(b)
	oversized := r.handshake.Phase < protocol.PhaseCommand && in.packets.Expected() > protocol.MaxLoginPacket
	admitted, authenticating := r.admitted, r.handshake.Phase == protocol.PhaseAuth
	s.mu.Unlock()
	var err error
	switch {
	case oversized:
		err = fmt.Errorf("read login: packet too long: %w", protocol.ErrProtocol)
	case packet == nil:
	case !admitted:
		rest, err = in.logInToSource(packet, rest)
	case authenticating && packet[3] != 0:
		err = s.relayAuthentication(packet)
	default:
		return rest, in.relayCommand(packet)
	}
	if err != nil {
		in.failLogin(err)
		return nil, false
	}
	return rest, true
}

// logInToSource handles the client's SSL request or its handshake response. It returns the client's
// further bytes.
//
// No other goroutine reads from the server connection meanwhile; see session.greet.
func (in *inbound) logInToSource(packet, rest []byte) ([]byte, error) {
	s := in.s
	socket.HandOff(s.socket)
	s.mu.Lock()
	h := s.source.handshake
	s.mu.Unlock()
	login, ok := wire.ParseLogin(packet[wire.HeaderSize:])
	repeatsTLS, lacksTLS := login.TLS && h.Secure, !login.TLS && !h.Secure && h.RequireTLS
	if !ok || h.Phase != protocol.PhaseLogin || repeatsTLS || lacksTLS {
		return nil, s.relayAuthentication(packet) // the handshake refuses the packet
	}
	if login.TLS {
		c, err := tlsFromClient(s.socket, bytes.Clone(rest), s.port.proxy.opt.TLS.Config(false))
		if err != nil {
			return nil, err
		}
		s.mu.Lock()
		s.client = c
		s.source.handshake.TLSStarted(true) // see Source.TLS
		s.mu.Unlock()
		return readLogin(c)
	}
	err := s.encryptToSource(&h, packet)
	if err == nil {
		err = s.admitToSource(login.User)
	}
	if err != nil {
		refusal := sourceRefusal(err)
		return nil, errors.Join(err, s.write(wire.AppendError(nil, packet[3]+1, refusal)))
	}
	defer in.loginDone()
	return rest, s.relayAuthentication(packet)
}

// encryptToSource starts TLS with the source, if that is needed for the client that has sent this
// login.
func (s *session) encryptToSource(h *protocol.Handshake, login []byte) error {
	p := s.port.proxy
	config, err := p.opt.Source.TLS(h.Secure)
	switch {
	case err != nil || config == nil:
		return err
	case h.Greeting.Capabilities&wire.CapSSL == 0:
		return errors.New("the source server does not offer TLS")
	}
	conn := s.serverConnection()
	if _, err := conn.Write(h.TLSRequest(login)); err != nil {
		return fmt.Errorf("send SSL request: %w", err)
	}
	server, err := tlsToServer(conn, config)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.server, s.serverReader = server, newConnReader(server)
	s.source.encrypted = true
	if !h.Secure {
		s.source.handshake.ServerTLSStarted(p.ownKey)
	}
	return nil
}

func (s *session) serverConnection() net.Conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.server
}

// admitToSource asks Source.Admit about a login of the session's client.
func (s *session) admitToSource(user string) error {
	s.mu.Lock()
	r := s.source
	login := credential.RelayedLogin{
		User:    strings.Trim(user, "'"), // the server removes quotes around the name
		Node:    header.Unmapped(addrPort(s.server.LocalAddr())).Addr().WithZone("").String(),
		AddsTLS: r.encrypted && !r.handshake.Secure,
	}
	login.Client = login.Node // a client on this machine could itself connect from that address
	if !s.isLoopbackClient() {
		login.Client = s.address(s.socket).Addr().Unmap().WithZone("").String()
	}
	s.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), admitTimeout)
	defer cancel()
	if err := s.port.proxy.opt.Source.Admit(ctx, login); err != nil {
		return fmt.Errorf("%w: %w", errNotAdmitted, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	r.admitted = true
	return nil
}

// sourceRefusal returns the error for a client that is not relayed to the source.
func sourceRefusal(err error) wire.Error {
	if e, ok := errors.AsType[*wire.Error](err); ok && strings.HasPrefix(e.Message, "phxsql: ") {
		return *e
	}
	if errors.Is(err, errNotAdmitted) { // the cause can name the import's account
		err = errNotAdmitted
	}
	return failure(wire.CodeBadHandshake, stateRefused, "cannot forward the session to the import's source: "+err.Error()+"; see 'phxsql import status'")
}

// relayAuthentication relays a client packet of an authentication exchange.
func (s *session) relayAuthentication(packet []byte) error {
	s.mu.Lock()
	step, err := s.source.handshake.FromClient(packet)
	server := s.server
	s.mu.Unlock()
	if len(step.ToClient) > 0 {
		err = errors.Join(err, s.write(step.ToClient))
	}
	switch {
	case err != nil || len(step.ToServer) == 0:
		return err
	case step.ToServer[3] == 0: // the source could take it for a command
		return fmt.Errorf("read login: packet out of order: %w", protocol.ErrProtocol)
	}
	_, _ = server.Write(step.ToServer) // a failure is detected by the next read from the server
	return nil
}

// relayCommand relays a client packet of the command phase. It returns false if the caller must
// stop reading.
func (in *inbound) relayCommand(packet []byte) bool {
	s, payload := in.s, packet[wire.HeaderSize:]
	s.mu.Lock()
	r, server := s.source, s.server
	continues := false
	ok := s.confineLocked(func() { continues = r.tap.fromClient(packet) })
	s.mu.Unlock()
	if ok && !continues && packet[3] == 0 && len(payload) > 0 && payload[0] == wire.ComChangeUser {
		socket.HandOff(s.socket)
		if err := s.admitToSource(wire.ParseChangeUser(payload, 0).User); err != nil {
			in.failLogin(errors.Join(err, s.write(wire.AppendError(nil, 1, sourceRefusal(err)))))
			return false
		}
		s.mu.Lock()
		r.handshake.ChangeUser(payload)
		s.mu.Unlock()
	}
	return ok && in.passOpaque(server, packet)
}
