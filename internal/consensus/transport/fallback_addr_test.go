package transport

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/phxsql/phxsql/internal/platform/resolver"
	"github.com/phxsql/phxsql/paxos"
)

// TestPeerIsFoundWithoutDNS checks that a peer whose name does not resolve is still reached: either
// at the source address of its own connections, or at the address that Locate returns.
func TestPeerIsFoundWithoutDNS(t *testing.T) {
	for _, located := range []bool{false, true} {
		opt := options(t, 2)
		opt.Listener.Close()
		var err error
		if opt.Listener, err = net.Listen("tcp", "127.0.0.1:0"); err != nil { // the node's outgoing connections also come from this IP address
			t.Fatal(err)
		}
		two := start(t, opt)
		ip, port, _ := net.SplitHostPort(two.addr)
		opt = options(t, 1)
		opt.Resolver = resolver.New(resolver.Options{Lookup: func(context.Context, string) ([]netip.Addr, error) {
			return nil, errors.New("no such host")
		}})
		if located {
			opt.Locate = func(paxos.NodeID) string { return ip }
		}
		one := start(t, opt)
		one.SetPeers([]Peer{{ID: 2, Addr: net.JoinHostPort("two.invalid", port)}})
		if !located {
			waitPeer(t, one, 2, func(s PeerStatus) bool { return !s.Connected && s.LastError != "" })
			two.SetPeers([]Peer{one.peer()})
		}
		waitPeer(t, one, 2, func(s PeerStatus) bool { return s.Connected && s.Indirect && s.IP == ip })
	}
}

// TestRememberedAddressOfAnotherMachineIsDropped lets another node take over a peer's address. That
// address is never reported as the peer's, and is forgotten.
func TestRememberedAddressOfAnotherMachineIsDropped(t *testing.T) {
	two, three := start(t, options(t, 2)), start(t, options(t, 3))
	host, _, _ := net.SplitHostPort(two.addr)
	ip := netip.MustParseAddr(host)
	var target atomic.Pointer[string] // the machine that has the address
	target.Store(&two.addr)
	opt := options(t, 1)
	opt.Resolver = resolver.New(resolver.Options{Lookup: func(ctx context.Context, _ string) ([]netip.Addr, error) {
		<-t.Context().Done() // the name server never responds
		return nil, t.Context().Err()
	}})
	opt.Resolver.Hold("two.invalid", ip)()
	opt.Dial = func(ctx context.Context, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", *target.Load())
	}
	one := start(t, opt)
	one.SetPeers([]Peer{{ID: 2, Addr: "two.invalid:3308"}})
	waitPeer(t, one, 2, func(s PeerStatus) bool { return s.Connected && s.IP == host })
	target.Store(&three.addr)
	two.Close()
	waitPeer(t, one, 2, func(s PeerStatus) bool { return !s.Connected && s.IP == "" })
	if known, _ := opt.Resolver.Known("two.invalid"); slices.Contains(known, ip) {
		t.Errorf("%v is still remembered", ip)
	}
}
