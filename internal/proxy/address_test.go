package proxy

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	sockets "github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/header"
)

// dialRecorder records the client addresses with which the server was dialed.
type dialRecorder struct {
	mu      sync.Mutex
	clients []string
}

func (s *dialRecorder) dial(socket string) func(context.Context, netip.AddrPort, *sockets.Loops) (net.Conn, error) {
	return func(ctx context.Context, client netip.AddrPort, _ *sockets.Loops) (net.Conn, error) {
		s.mu.Lock()
		s.clients = append(s.clients, client.String())
		s.mu.Unlock()
		var d net.Dialer
		return d.DialContext(ctx, "unix", socket)
	}
}

func (s *dialRecorder) last() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.clients) == 0 {
		return ""
	}
	return s.clients[len(s.clients)-1]
}

// The server must see the client's own address in three cases: a direct connection, a connection
// through another member, and a connection through a member that is late in sending the header with
// that address.
func TestServerSeesClientAddress(t *testing.T) {
	s := realMysqld(t)
	seen := &dialRecorder{}
	master, _ := masterNode(t, func(o *Options) { s.withAccounts(o); o.DialServer = seen.dial(s.socket) })
	master.SetClientAddresses(true)
	opt := testOptions(s.socket)
	s.withAccounts(&opt)
	other := startNode(t, opt)
	other.SetRoute(Remote(master.rw))
	for _, n := range []*node{master, other} {
		for range 20 {
			c := &testClient{tb: t, conn: dial(t, n.rw)}
			c.logIn("sha2", "sha2")
			if got := seen.last(); got != c.conn.LocalAddr().String() {
				t.Errorf("the server was dialed for %s, the client is %s", got, c.conn.LocalAddr())
			}
		}
	}
}

// A member that forwards a client first sends a header with the client's address. The server must
// see that address even if the header arrives after the greeting has been sent.
func TestClientAddressIsKeptWhenHeaderArrivesLate(t *testing.T) {
	s := realMysqld(t)
	seen := &dialRecorder{}
	master, _ := masterNode(t, func(o *Options) { s.withAccounts(o); o.DialServer = seen.dial(s.socket) })
	master.SetClientAddresses(true)
	for _, port := range []string{master.rw, master.ro} {
		sendLateHeader(t, port)
		if got := seen.last(); got != "192.0.2.7:40000" {
			t.Errorf("the server was dialed for %s", got)
		}
	}
}

// sendLateHeader logs in at a port as a forwarding member would, but sends the header with the
// client's address only after the greeting.
func sendLateHeader(t *testing.T, port string) {
	t.Helper()
	conn := dial(t, port)
	_, first := readPacket(t, conn)
	if _, ok := wire.ParseGreeting(first); !ok {
		t.Fatalf("greeting: %q", first)
	}
	h := header.Hop{Client: netip.MustParseAddrPort("192.0.2.7:40000"), Node: 2, Version: header.Markers}
	b := header.AppendHop(nil, hopSecret, h)
	write(t, conn, b)
	if _, mark := readPacket(t, conn); len(mark) != 0 {
		t.Fatalf("got %q, want the marker", mark)
	}
	c := &testClient{tb: t, conn: conn}
	c.logIn("sha2", "sha2")
}

// A trusted load balancer sends the client's address in a header, and the proxy must use that
// address. If a connection from the load balancer's network has no such header, the proxy must
// refuse the connection.
func TestTrustedLoadBalancerMustSendClientAddress(t *testing.T) {
	s := realMysqld(t)
	seen := &dialRecorder{}
	master, _ := masterNode(t, func(o *Options) {
		o.DialServer, o.Trusted = seen.dial(s.socket), []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}
	})
	master.SetClientAddresses(true)
	v2 := "\r\n\r\n\x00\r\nQUIT\n\x21\x11\x00\x0c\xcb\x00\x71\x05\x7f\x00\x00\x01\x04\xd2\x0c\xea"
	for header, want := range map[string]string{
		"PROXY TCP4 203.0.113.5 127.0.0.1 1234 3306\r\n": "203.0.113.5:1234",
		"PROXY TCP6 2001:db8::5 ::1 1234 3306\r\n":       "[2001:db8::5]:1234",
		v2:                           "203.0.113.5:1234",
		"PROXY UNKNOWN\r\n":          "",
		v2[:12] + "\x20\x00\x00\x00": "",
		v2[:15] + "\x0f" + v2[16:] + "\x04\x00\x00": "203.0.113.5:1234",
	} {
		conn := dial(t, master.rw)
		write(t, conn, []byte(header))
		c := &testClient{tb: t, conn: conn}
		c.logIn("sha2", "sha2")
		if want == "" {
			want = conn.LocalAddr().String()
		}
		if got := seen.last(); got != want {
			t.Errorf("%q: the server was dialed for %s, want %s", header, got, want)
		}
	}
	for _, header := range []string{"PROXY TCP4 nonsense\r\n", "GET / HTTP/1.1\r\n\r\n", "PROXY " + strings.Repeat("x", 200)} {
		conn := dial(t, master.rw)
		write(t, conn, []byte(header))
		if _, p := readPacket(t, conn); errorOf(t, p) != wire.CodeBadHandshake {
			t.Errorf("%q: got %q", header, p)
		}
	}
}
