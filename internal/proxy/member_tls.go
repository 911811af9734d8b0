package proxy

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// Between two members, everything after the server's greeting is encrypted. For a client with TLS, the forwarding
// member sends an SSL request, as that client has done. For any other client it sends protocol.Encrypt instead.
// The TLS that follows is invisible to both protocol.Handshake values, so REQUIRE SSL, proxy.require_tls and the
// password exchange still depend on the client's own connection.

// maxTickets is the number of TLS sessions with other members that a proxy can resume.
const maxTickets = 64

// needsEncryption reports whether a client without TLS needs protocol.Encrypt on route r.
func (p *Proxy) needsEncryption(r Route) bool {
	return r.Kind == RouteRemote && (p.opt.PredatesEncryption == nil || !p.opt.PredatesEncryption(r.Addr))
}

// encryptionTo returns the configuration for the TLS that follows protocol.Encrypt.
func (p *Proxy) encryptionTo(addr string) *tls.Config {
	return p.shortenHandshake(p.opt.TLS.ToMemberWithoutClient(), addr)
}

// tlsToMember returns the configuration for forwarding a client with TLS. A resumed session keeps
// its certificate, so only the clients without one share a session.
func (p *Proxy) tlsToMember(r Route, client *x509.Certificate) (*tls.Config, error) {
	config, err := p.opt.TLS.ToMember(client)
	if err != nil || client != nil || !p.needsEncryption(r) {
		return config, err
	}
	return p.shortenHandshake(config, r.Addr+" with TLS"), nil
}

// shortenHandshake makes the connections with one key resume each other's session. That happens
// only while Security.MemberState is unchanged, so a session does not outlast a change of the CA.
func (p *Proxy) shortenHandshake(config *tls.Config, key string) *tls.Config {
	config.CurvePreferences = []tls.CurveID{tls.SecP256r1MLKEM768} // each login pays for it, and X25519 takes longer
	config.ClientSessionCache = memberTicket{p.tickets, key + " " + p.opt.TLS.MemberState()}
	return config
}

// memberTicket is one entry of a cache. Package tls would choose the entry by the server name, which all members share.
type memberTicket struct {
	cache tls.ClientSessionCache
	key   string
}

func (t memberTicket) Get(string) (*tls.ClientSessionState, bool) { return t.cache.Get(t.key) }

func (t memberTicket) Put(_ string, session *tls.ClientSessionState) { t.cache.Put(t.key, session) }

// encryptForLogin examines a packet of the connection phase. If it is the login of a client without TLS that
// another member serves, encryptForLogin encrypts the connection to that member.
//
// No other goroutine reads from the server connection meanwhile; see session.greet.
func (s *session) encryptForLogin(packet []byte) error {
	p := s.port.proxy
	s.mu.Lock()
	plain := s.handshake.Phase == protocol.PhaseLogin && !s.handshake.Secure && !s.handshake.RequireTLS
	target := s.target
	s.mu.Unlock()
	if !plain || !p.needsEncryption(target) {
		return nil
	}
	if login, ok := wire.ParseLogin(packet[wire.HeaderSize:]); !ok || login.TLS {
		return nil
	}
	socket.HandOff(s.socket)
	return s.startInnerTLS(protocol.Encrypt.Append(nil), p.encryptionTo(target.Addr))
}

// encryptForRelogin is like encryptForLogin, for a login that the proxy performs on behalf of the client.
func (p *Proxy) encryptForRelogin(addr string, member net.Conn) (net.Conn, error) {
	if _, err := member.Write(protocol.Encrypt.Append(nil)); err != nil {
		return nil, fmt.Errorf("request TLS: %w", err)
	}
	return tlsToServer(member, p.encryptionTo(addr))
}

// requestsEncryption reports whether a packet is a forwarding member's protocol.Encrypt.
func (in *inbound) requestsEncryption(packet []byte) bool {
	s := in.s
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.isForwarded() && s.handshake.Phase == protocol.PhaseLogin && s.client == s.socket && bytes.Equal(packet, protocol.Encrypt.Append(nil))
}

// acceptEncryption terminates the TLS that follows protocol.Encrypt, and returns the login packet.
func (in *inbound) acceptEncryption(early []byte) ([]byte, error) {
	s := in.s
	socket.HandOff(s.socket)
	c, err := tlsFromClient(s.socket, early, s.port.proxy.opt.TLS.Config(true))
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	s.client = c
	s.mu.Unlock()
	return readLogin(c)
}
