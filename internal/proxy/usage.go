package proxy

import "net/netip"

// Usage is a number of connections, and their limit.
type Usage struct{ Used, Limit int }

// Connections holds the connections of both ports, and of the local server. The server's limit is
// zero if there is none.
type Connections struct{ RW, RO, Server Usage }

// Connections returns how many connections are in use.
func (p *Proxy) Connections() Connections {
	c := Connections{RW: p.rw.usage(), RO: p.ro.usage(), Server: Usage{Used: int(p.served.Load())}}
	if p.opt.ServerSessions != nil {
		c.Server.Limit = p.opt.ServerSessions()
	}
	return c
}

func (pt *port) usage() Usage {
	pt.mu.Lock()
	defer pt.mu.Unlock()
	return Usage{len(pt.sessions), pt.proxy.limits.Load().sessions}
}

// SessionsAt returns the number of sessions whose clients have connected to the given address of this
// machine.
func (p *Proxy) SessionsAt(local netip.Addr) (n int) {
	for _, pt := range []*port{p.rw, p.ro} {
		for _, s := range pt.all() {
			if addrPort(s.socket.LocalAddr()).Addr().Unmap() == local {
				n++
			}
		}
	}
	return n
}
