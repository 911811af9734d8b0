package proxy

import (
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/proxy/header"
)

// origin holds the client information from a connection's header.
type origin struct {
	source netip.AddrPort // the client's address, according to a trusted load balancer
	hop    header.Hop     // set if another member has forwarded the connection
	// localhost is set if this node has chosen an account at localhost for its own client, and
	// hostChosen once it has made that choice either way; see session.chooseHost. Only the goroutine
	// of inbound.run sets them.
	localhost, hostChosen bool
}

// isLocalhost reports whether the server must see the client as localhost, and not by its address.
func (o *origin) isLocalhost() bool { return o.localhost || o.hop.Localhost }

func (o *origin) isForwarded() bool { return o.hop.Version != 0 }

// address returns the client's real address. The result is invalid if the connection does not use
// TCP.
func (o *origin) address(socket net.Conn) netip.AddrPort {
	switch {
	case o.isForwarded():
		return o.hop.Client
	case o.source.IsValid():
		return o.source
	}
	return header.Unmapped(addrPort(socket.RemoteAddr()))
}

// hopHeader returns the header with which a client is forwarded to another member. The caller must
// set the header's version.
func (p *Proxy) hopHeader(client netip.AddrPort, socket net.Conn) header.Hop {
	return header.Hop{Client: client, Local: addrPort(socket.LocalAddr()), Node: p.opt.Node, Sent: time.Now()}
}

// forwardingHeader returns the hopHeader of the session's client.
func (s *session) forwardingHeader() header.Hop {
	s.mu.Lock()
	defer s.mu.Unlock()
	h := s.port.proxy.hopHeader(s.address(s.socket), s.socket)
	h.Localhost = s.isLocalhost()
	return h
}

// trusts reports whether a connection comes from a load balancer.
func (p *Proxy) trusts(c net.Conn) bool {
	a := header.Unmapped(addrPort(c.RemoteAddr())).Addr()
	return slices.ContainsFunc(p.opt.Trusted, func(n netip.Prefix) bool { return n.Contains(a) })
}

func addrPort(a net.Addr) netip.AddrPort {
	if tcp, ok := a.(*net.TCPAddr); ok {
		return tcp.AddrPort()
	}
	return netip.AddrPort{}
}
