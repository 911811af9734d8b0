package transport

import (
	"context"
	"errors"
	"net"
	"testing"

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
		opt.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			if addr != two.addr {
				return nil, errors.New("no such host")
			}
			return new(net.Dialer).DialContext(ctx, "tcp", addr)
		}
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
