package peers

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/paxos"
)

// connected returns the IP addresses of the nodes that this node is connected to.
func (p *Peers) connected() map[paxos.NodeID]string {
	ips := map[paxos.NodeID]string{}
	for _, s := range p.o.Transport.Status().Peers {
		if s.Connected {
			ips[s.ID] = s.IP
		}
	}
	return ips
}

// Locate returns the IP address of a node, as announced by another member that is connected to the
// node. It returns "" if no member is connected to the node.
func (p *Peers) Locate(id paxos.NodeID) string {
	for _, a := range p.All(AliveFor) {
		if ip := a.Connected[id]; ip != "" {
			return ip
		}
	}
	return ""
}

// RWAddr returns the address at which this node reaches a member's read-write port.
func (p *Peers) RWAddr(id paxos.NodeID) (string, bool) {
	a, _, ok := p.Get(id, time.Now())
	return p.Reachable(id, a.Member.RWAddr), ok && a.Member.RWAddr != ""
}

// MemberAt finds the node that has a read-write or read-only port at addr, which can be this node. It
// returns the node's ID and last announcement, which the caller must not modify. The announcement is
// nil if there is no such node.
func (p *Peers) MemberAt(addr string) (paxos.NodeID, *Announcement) {
	hasPort := func(id paxos.NodeID, a *Announcement) bool {
		return slices.ContainsFunc([]string{a.Member.RWAddr, a.Member.ROAddr}, func(port string) bool {
			return port != "" && (port == addr || p.Reachable(id, port) == addr)
		})
	}
	for _, s := range p.o.Transport.Status().Peers {
		if a, _, ok := p.Get(s.ID, time.Now()); ok && hasPort(s.ID, &a) {
			return s.ID, &a
		}
	}
	if a := p.own.Load(); a != nil && hasPort(p.o.Self, a) {
		return p.o.Self, a
	}
	return 0, nil
}

// Reachable returns the address to dial for an address that a member advertises. Normally that is
// addr itself. However, the peer connection may have reached the member by IP address instead of by
// host name. That IP address then replaces the host name: for example, db2:3306 becomes
// 192.0.2.2:3306.
func (p *Peers) Reachable(id paxos.NodeID, addr string) string {
	if s := p.link(id); s.Indirect && sameHost(addr, s.Addr) {
		_, port, _ := net.SplitHostPort(addr)
		addr = net.JoinHostPort(s.IP, port)
	}
	return addr
}

func sameHost(a, b string) bool {
	x, _, _ := net.SplitHostPort(a)
	y, _, _ := net.SplitHostPort(b)
	return x == y
}

const (
	addressCheckEvery = 5 * time.Second
	addressDialLimit  = 2 * time.Second
	// addressGrace is how long an address must be unreachable before it is reported. It is longer
	// than the 30 seconds for which a DNS cache usually keeps an old address.
	addressGrace = 45 * time.Second
)

// AddressCheck finds members that are up, but cannot be reached at an address that they advertise.
// It is safe for concurrent use.
type AddressCheck struct {
	peers    *Peers
	dial     func(ctx context.Context, network, addr string) (net.Conn, error)
	verified map[paxos.NodeID]string // each member's boot ID when its read-write port last responded; used only by Run

	mu     sync.Mutex
	failed map[paxos.NodeID]addressFailure
}

type addressFailure struct {
	since  time.Time
	reason string
}

// NewAddressCheck returns an AddressCheck. Call Run to start it.
func NewAddressCheck(p *Peers) *AddressCheck {
	return &AddressCheck{peers: p, dial: (&net.Dialer{Timeout: addressDialLimit}).DialContext, verified: map[paxos.NodeID]string{}}
}

// Run checks the addresses until ctx ends.
func (c *AddressCheck) Run(ctx context.Context) {
	for range retry.Every(ctx, addressCheckEvery) {
		failed := map[paxos.NodeID]addressFailure{}
		for _, s := range c.peers.o.Transport.Status().Peers {
			if reason := c.check(ctx, s); reason != "" {
				f, known := c.failed[s.ID]
				f.reason = reason
				if !known {
					f.since = time.Now()
				}
				failed[s.ID] = f
			}
		}
		c.mu.Lock()
		c.failed = failed
		c.mu.Unlock()
	}
}

// check returns why a member's advertised address is unreachable, or "". It dials the member's
// read-write port as rarely as possible, because mysqld counts each attempt as an aborted
// connection. The port is not dialed if the peer connection already proves that the host is
// reachable, or if an earlier attempt has succeeded.
func (c *AddressCheck) check(ctx context.Context, s transport.PeerStatus) string {
	a, alive := c.peers.Alive(s.ID)
	rw := a.Member.RWAddr
	switch {
	case !alive || s.Addr == "":
		return ""
	case !s.Connected:
		return fmt.Sprintf("peer address %s: %s", s.Addr, s.LastError)
	case c.verified[s.ID] == a.Boot || (!s.Indirect && sameHost(rw, s.Addr)):
		return ""
	}
	conn, err := c.dial(ctx, "tcp", rw)
	if err != nil {
		return fmt.Sprintf("read-write address %s: %v", rw, err)
	}
	_ = conn.Close()
	c.verified[s.ID] = a.Boot
	return ""
}

// Problems lists the addresses that have been unreachable for longer than addressGrace.
func (c *AddressCheck) Problems() []api.Problem {
	c.mu.Lock()
	defer c.mu.Unlock()
	var ps []api.Problem
	for _, id := range slices.Sorted(maps.Keys(c.failed)) {
		if f := c.failed[id]; time.Since(f.since) >= addressGrace {
			ps = append(ps, api.Problem{
				Name: "address_unreachable", Reason: fmt.Sprintf("member %d is up, but this node cannot reach its %s", id, f.reason),
				Hint: "set advertise.host on that member to a name that all members can resolve, and check the firewall",
			})
		}
	}
	return ps
}
