package proxy

import (
	"net/netip"
	"time"
)

// Client describes a client session on the local server, for session listings.
type Client struct {
	Connection uint32 // the server's connection ID
	Port       string // the client port: "rw" or "ro"
	Addr       netip.AddrPort
	Via        uint64 // ID of the member that the client is connected to
	User       string
	TLS        bool
	Since      time.Time
	// KnowsID is true if the session has called CONNECTION_ID(). An administrator may then use that
	// ID in a KILL on any port.
	KnowsID bool
}

// Clients lists the client sessions on the local server. A session that is forwarded to another
// member is listed by that member.
func (p *Proxy) Clients() []Client {
	var all []Client
	for _, pt := range []*port{p.rw, p.ro} {
		for _, s := range pt.all() {
			from := s.from()
			s.mu.Lock()
			if s.server != nil && s.ending == nil && s.target.Kind == RouteLocal && s.handshake.Greeting.Connection != 0 {
				c := Client{Connection: s.handshake.Greeting.Connection, Port: pt.name, Addr: from, Via: p.opt.Node, User: s.handshake.Login.User,
					TLS: s.handshake.Secure, Since: s.connected, KnowsID: s.kill.knowsID}
				if s.isForwarded() {
					c.Via = s.hop.Node
				}
				all = append(all, c)
			}
			s.mu.Unlock()
		}
	}
	return all
}
