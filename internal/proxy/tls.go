package proxy

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/proc"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// Security provides the configuration with which the proxy terminates client TLS.
type Security interface {
	// Config returns the configuration for an incoming TLS connection, from a client or from a
	// member that forwards a client.
	Config(forwarded bool) *tls.Config
	// Client returns the certificate that the client presented to this proxy or to the forwarding
	// member, or nil if it presented none.
	Client(cs tls.ConnectionState, forwarded bool) (*x509.Certificate, error)
	// ToServer returns the configuration for TLS to the local server, on behalf of a client with
	// this certificate, which may be nil.
	ToServer(client *x509.Certificate) (*tls.Config, error)
	// ToMember returns the configuration for TLS to another member's client port. The caller may
	// modify the result.
	ToMember(client *x509.Certificate) (*tls.Config, error)
	// ToMemberWithoutClient is like ToMember, for a client without TLS.
	ToMemberWithoutClient() *tls.Config
	// MemberState summarizes everything on this node that decides whether TLS between members succeeds.
	MemberState() string
}

// needsTLSTimeout limits a call of Options.NeedsTLS.
const needsTLSTimeout = 2 * time.Second

// startTLS handles a client's TLS request. It terminates the client's TLS, reads the login packet,
// and starts TLS toward the server if the account or the network requires it. It returns the login
// packet.
//
// No other goroutine reads from the server connection while startTLS runs; see session.greet.
func (in *inbound) startTLS(early []byte) ([]byte, error) {
	s := in.s
	sec, forwarded := s.port.proxy.opt.TLS, s.forwarded()
	c, err := tlsFromClient(s.socket, early, sec.Config(forwarded))
	if err != nil {
		return nil, err
	}
	cert, err := sec.Client(c.ConnectionState(), forwarded)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	s.client, s.certificate = c, cert
	s.mu.Unlock()
	packet, err := readLogin(c)
	if err == nil {
		packet, err = s.chooseHost(packet)
	}
	if err != nil {
		return nil, err
	}
	inner, err := s.port.proxy.innerTLS(s.target, packet, cert)
	if err != nil {
		return nil, err
	}
	if inner != nil {
		if err := s.startInnerTLS(s.handshake.TLSRequest(packet), inner); err != nil {
			return nil, err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.handshake.TLSStarted(inner != nil)
	return packet, nil
}

// tlsFromClient terminates the TLS of a client or of a forwarding member, whose first bytes have already been read.
func tlsFromClient(c net.Conn, early []byte, conf *tls.Config) (tlsConn, error) {
	below := newTLSTransport(c, early)
	down := tls.Server(below, conf)
	if err := below.handshake(down); err != nil {
		return tlsConn{}, fmt.Errorf("%w: %w", errClientTLS, err)
	}
	return tlsConn{down, below}, nil
}

// startInnerTLS sends a request for TLS to the server, and starts TLS. If the master has been lost since its
// greeting, the next one gets the login.
func (s *session) startInnerTLS(request []byte, config *tls.Config) error {
	var server tlsConn
	_, err := s.server.Write(request)
	lost := err != nil
	if lost {
		err = fmt.Errorf("send SSL request: %w", err)
	} else {
		server, err = tlsToServer(s.server, config)
		lost = closedByPeer(err) || errors.Is(err, syscall.EPIPE) || errors.Is(err, os.ErrDeadlineExceeded)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		s.server, s.serverReader = server, newConnReader(server)
	} else if !lost || !s.migration.loseServerBeforeLogin() {
		return err
	}
	return nil
}

// tlsToServer starts TLS with the server, or with the member that the session is forwarded to.
func tlsToServer(c net.Conn, conf *tls.Config) (tlsConn, error) {
	below := newTLSTransport(c, nil)
	up := tls.Client(below, conf)
	if err := below.handshake(up); err != nil {
		return tlsConn{}, fmt.Errorf("%w: %w", errServerTLS, err)
	}
	return tlsConn{up, below}, nil
}

// innerTLS returns the configuration for TLS between this proxy and the target of route r, for a
// client that uses TLS. The result is nil if no TLS is needed: the local server is reached over a
// Unix socket, so TLS is used there only for accounts that require it.
func (p *Proxy) innerTLS(r Route, packet []byte, cert *x509.Certificate) (*tls.Config, error) {
	opt := &p.opt
	if r.Kind == RouteRemote {
		return p.tlsToMember(r, cert)
	}
	o, ok := wire.ParseLogin(packet[wire.HeaderSize:])
	if !ok || o.TLS {
		return nil, fmt.Errorf("read login: %w", protocol.ErrProtocol)
	}
	if opt.NeedsTLS != nil {
		ctx, cancel := context.WithTimeout(context.Background(), needsTLSTimeout)
		defer cancel()
		if !p.tlsAccounts.Get(o.User, func() bool { return opt.NeedsTLS(ctx, o.User) }) {
			return nil, nil
		}
	}
	return opt.TLS.ToServer(cert)
}

// readLogin reads the packet that follows the request for TLS.
func readLogin(c net.Conn) ([]byte, error) {
	b := make([]byte, 0, 512)
	for {
		if len(b) >= wire.HeaderSize {
			end := wire.HeaderSize + wire.PayloadLen(b)
			if end > protocol.MaxLoginPacket || end < wire.HeaderSize+wire.TLSRequestSize {
				return nil, fmt.Errorf("read login: packet of %d bytes: %w", end, protocol.ErrProtocol)
			}
			if len(b) >= end {
				return b, nil
			}
		}
		if len(b) == cap(b) {
			b = append(b, 0)[:len(b)]
		}
		n, err := c.Read(b[len(b):cap(b)])
		b = b[:len(b)+n]
		if err != nil {
			return nil, fmt.Errorf("read login: %w", err)
		}
	}
}

// readAhead is a connection from which some bytes have already been read.
type readAhead struct {
	net.Conn
	early []byte
}

func (r *readAhead) Read(b []byte) (int, error) {
	if len(r.early) == 0 {
		return r.Conn.Read(b)
	}
	n := copy(b, r.early)
	r.early = r.early[n:]
	if len(r.early) == 0 {
		r.early = nil // an empty slice would keep the bytes in memory
	}
	return n, nil
}

// tlsConn is a TLS connection whose CloseWrite also half-closes the underlying stream.
type tlsConn struct {
	*tls.Conn
	transport *tlsTransport
}

func (c tlsConn) CloseWrite() error {
	err := c.Conn.CloseWrite()
	if h, ok := c.transport.Conn.(halfCloser); ok {
		err = errors.Join(err, h.CloseWrite())
	}
	return err
}

// tlsTransport is the connection underneath TLS. A connReader can read it without blocking, so an
// idle session needs neither a buffer nor a deep goroutine stack inside crypto/tls.
type tlsTransport struct {
	readAhead
	raw      syscall.RawConn // nil if the connection is not a socket
	fd       uintptr
	blocking bool
	// computing is set while a handshake holds one of the handshakeTurns.
	computing bool
}

func newTLSTransport(c net.Conn, early []byte) *tlsTransport {
	return &tlsTransport{readAhead: readAhead{c, early}, raw: socket.Raw(c), blocking: true}
}

// handshakeTurns limits the number of handshakes that compute at the same time, so that one processor remains
// for established sessions. Go looks for network events only when a processor has nothing else to run, or
// after 10 ms. A handshake has no turn while it waits for its peer.
var handshakeTurns = make(chan struct{}, max(1, proc.CPUs()-1))

// handshake runs the handshake of c, which uses this transport.
func (b *tlsTransport) handshake(c *tls.Conn) error {
	b.beginTurn()
	defer b.endTurn()
	return c.Handshake()
}

func (b *tlsTransport) beginTurn() {
	handshakeTurns <- struct{}{}
	b.computing = true
}

func (b *tlsTransport) endTurn() {
	b.computing = false
	<-handshakeTurns
}

func (b *tlsTransport) Write(p []byte) (int, error) {
	if b.computing {
		b.endTurn()
		defer b.beginTurn()
	}
	return b.readAhead.Write(p)
}

func (b *tlsTransport) Read(p []byte) (int, error) {
	if b.computing {
		b.endTurn()
		defer b.beginTurn()
	}
	if b.blocking || len(b.early) > 0 {
		return b.readAhead.Read(p)
	}
	switch n, err := socket.Read(b.fd, p); {
	case errors.Is(err, unix.EAGAIN):
		return 0, errWouldBlock
	case err != nil:
		return 0, os.NewSyscallError("read", err)
	case n == 0 && len(p) > 0:
		return 0, io.EOF
	default:
		return n, nil
	}
}

// tryRead reads c, whose socket is fd, without blocking. It returns errWouldBlock if no complete
// TLS record is available.
func (c tlsConn) tryRead(fd uintptr, p []byte) (int, error) {
	c.transport.fd, c.transport.blocking = fd, false
	defer func() { c.transport.blocking = true }()
	return c.Read(p)
}

// wouldBlockError is a temporary error, so the TLS connection remains usable after it.
type wouldBlockError struct{}

var errWouldBlock error = wouldBlockError{}

func (wouldBlockError) Error() string   { return "no data is available yet" }
func (wouldBlockError) Timeout() bool   { return true }
func (wouldBlockError) Temporary() bool { return true }
