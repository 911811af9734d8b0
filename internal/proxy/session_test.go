package proxy

import (
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/header"
)

// fakeMaster starts a master's proxy in front of a fake server that the test controls.
func fakeMaster(t *testing.T, change func(*Options)) (*node, *fakeServer) {
	t.Helper()
	f := newFakeServer(t)
	opt := testOptions(f.socket)
	if change != nil {
		change(&opt)
	}
	n := startNode(t, opt)
	n.SetRoute(Local())
	n.SetLocal(true, "")
	return n, f
}

// This test checks the main guarantee of the read-write port. A response does not reach the client
// if the proxy reads it from the server after the node has lost its lease as the master, that is,
// while Options.Gate returns false.
func TestResponseIsWithheldWithoutLease(t *testing.T) {
	var open atomic.Bool
	open.Store(true)
	n, f := fakeMaster(t, func(o *Options) { o.Gate = open.Load })
	client, server := f.logIn(t, n.rw)
	write(t, client, command(wire.ComQuery, "COMMIT"))
	readPacket(t, server)
	open.Store(false)
	write(t, server, okPacket(1, 0))
	seq, p := readPacket(t, client)
	if code := errorOf(t, p); code != wire.CodeShutdown || seq != 1 || !strings.Contains(string(p), "outcome is not known") {
		t.Errorf("got seq %d, code %d, %q", seq, code, p)
	}
	readEnd(t, client)
	readEnd(t, server)
	if st := n.Stats().RW; st.Cut != 1 {
		t.Errorf("stats: %+v", st)
	}
}

// The read-only port responds even while this node has no lease as the master (Options.Gate returns
// false), because followers never hold a lease.
func TestReadOnlyPortRespondsWithoutLease(t *testing.T) {
	n, f := fakeMaster(t, func(o *Options) { o.Gate = func() bool { return false } })
	client, server := f.logIn(t, n.ro)
	write(t, client, command(wire.ComQuery, "SELECT 1"))
	readPacket(t, server)
	write(t, server, okPacket(1, 0))
	if _, p := readPacket(t, client); p[0] != wire.MarkOK {
		t.Errorf("got %q", p)
	}
}

// A response that has been partially sent cannot be replaced by an error.
func TestForcedDisconnectSendsNoErrorInsidePartialResult(t *testing.T) {
	n, f := fakeMaster(t, nil)
	client, server := f.logIn(t, n.rw)
	write(t, client, command(wire.ComQuery, "SELECT"))
	readPacket(t, server)
	begin := concat(wire.AppendPacket(nil, 1, []byte{1}), columnPacket(2), wire.AppendPacket(nil, 3, []byte("\x03one")))
	write(t, server, begin)
	for range 3 {
		readPacket(t, client)
	}
	if got := n.Cut("test"); got != 1 {
		t.Errorf("cut %d sessions", got)
	}
	readEnd(t, client)
}

// An idle client gets no unsolicited packet.
func TestForcedDisconnectSendsNoPacketToIdleClient(t *testing.T) {
	n, f := fakeMaster(t, nil)
	client, server := f.logIn(t, n.rw)
	n.Cut("test")
	readEnd(t, client)
	readEnd(t, server)
	testenv.Eventually(t, "no session is left", func() bool { return n.Stats().RW.Open == 0 })
}

// A client that does not read does not block Cut.
func TestForcedDisconnectIsNotBlockedBySlowClient(t *testing.T) {
	n, f := fakeMaster(t, nil)
	client, server := f.logIn(t, n.rw)
	write(t, client, command(wire.ComQuery, "SELECT"))
	readPacket(t, server)
	write(t, server, concat(wire.AppendPacket(nil, 1, []byte{1}), columnPacket(2)))
	go func() {
		row := wire.AppendPacket(nil, 2, make([]byte, 1<<20))
		for range 64 {
			if _, err := server.Write(row); err != nil {
				return
			}
		}
	}()
	testenv.Eventually(t, "the proxy is stuck in the write", func() bool { return n.Stats().RW.ToClient > 1<<16 })
	n.Cut("test") // Cut waits for the client for a limited time only
	testenv.Eventually(t, "the session ends although its client does not read", func() bool { return n.Stats().RW.Open == 0 })
}

// A new connection waits for a route, so that a failover looks like a slow connect.
func TestNewConnectionWaitsForRoute(t *testing.T) {
	f := newFakeServer(t)
	n := startNode(t, testOptions(f.socket))
	done := make(chan struct{})
	go func() {
		defer close(done)
		f.logIn(t, n.rw)
	}()
	testenv.Eventually(t, "the client waits", func() bool { return n.Stats().RW.Waiting == 1 })
	n.SetRoute(Local())
	<-done
	if st := n.Stats().RW; st.Waiting != 0 || st.Open != 1 {
		t.Errorf("stats: %+v", st)
	}
}

func TestWaitForRouteTimesOut(t *testing.T) {
	f := newFakeServer(t)
	opt := testOptions(f.socket)
	opt.HoldLimit = 20 * time.Millisecond
	n := startNode(t, opt)
	n.SetRoute(None("an election is under way"))
	seq, p := readPacket(t, dial(t, n.rw))
	if errorOf(t, p) != wire.CodeTooManyConnections || seq != 0 || !strings.Contains(string(p), "an election is under way") {
		t.Errorf("got %d %q", seq, p)
	}
}

// An attempt to connect to a hung master is aborted when another master is known.
func TestMasterChangeAbortsDialToOldMaster(t *testing.T) {
	f := newFakeServer(t)
	hung := listen(t, "tcp", "127.0.0.1:0") // never sends a greeting
	n := startNode(t, testOptions(f.socket))
	n.SetRoute(Remote(hung.Addr().String()))
	client := dial(t, n.rw)
	c, err := hung.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	n.SetRoute(Local())
	write(t, f.accept(t), greetingPacket(1, capsNew, wire.CachingSHA2))
	if _, p := readPacket(t, client); p[0] != 10 {
		t.Errorf("got %q", p)
	}
}

// A route to a new master ends the sessions of the old master. The route None leaves them open.
func TestRouteChangeEndsSessionsOfTheOldMaster(t *testing.T) {
	n, f := fakeMaster(t, nil)
	client, server := f.logIn(t, n.rw)
	n.SetRoute(None("the master is gone"))
	write(t, client, command(wire.ComQuery, "SELECT"))
	readPacket(t, server)
	n.SetRoute(Remote("127.0.0.1:1"))
	if _, p := readPacket(t, client); errorOf(t, p) != wire.CodeShutdown {
		t.Errorf("got %q", p)
	}
	readEnd(t, client)
}

// If two nodes each believe that the other is the master, they must not forward a connection back
// and forth.
func TestForwardedConnectionIsNotForwardedAgain(t *testing.T) {
	f := newFakeServer(t)
	opt := testOptions(f.socket)
	opt.HoldLimit = 200 * time.Millisecond
	a, b := startNode(t, opt), startNode(t, opt)
	a.SetRoute(Remote(b.rw))
	b.SetRoute(Remote(a.rw))
	_, p := readPacket(t, dial(t, a.rw))
	if errorOf(t, p) != wire.CodeTooManyConnections {
		t.Errorf("got %q", p)
	}
	// On a busy machine, a hop header can arrive so late that the receiving node has already
	// forwarded the connection again. This may happen a few times, but not endlessly.
	if hops := a.Stats().RW.Hops; hops > 10 {
		t.Errorf("%d connections came back", hops)
	}
}

// Other members may forward a connection to a new master slightly before that master admits
// clients. The connection must wait rather than fail.
func TestForwardedConnectionWaitsUntilNewMasterAdmitsClients(t *testing.T) {
	master := newFakeServer(t)
	a, b := startNode(t, testOptions("/nowhere")), startNode(t, testOptions(master.socket))
	a.SetRoute(Remote(b.rw))
	b.SetRoute(Remote(a.rw)) // this route is stale
	client := dial(t, a.rw)
	testenv.Eventually(t, "the hop waits", func() bool { return b.Stats().RW.Waiting == 1 })
	b.SetRoute(Local())
	write(t, master.accept(t), greetingPacket(1, capsNew, wire.CachingSHA2))
	if _, p := readPacket(t, client); p[0] != 10 {
		t.Errorf("got %q", p)
	}
}

func TestForgedHopHeaderIsRefused(t *testing.T) {
	n, _ := fakeMaster(t, nil)
	n.SetRoute(None("nobody"))
	client := dial(t, n.rw)
	forged := header.AppendHop(nil, []byte("another secret"), header.Hop{Node: 2, Sent: time.Now(), Version: header.Notices})
	write(t, client, forged)
	if _, p := readPacket(t, client); errorOf(t, p) != wire.CodeBadHandshake {
		t.Errorf("got %q", p)
	}
	readEnd(t, client)
}

// The master's proxy sends a response and closes the session at the same time. The client must
// receive the response and the EOF together, even if another member forwards the session.
func TestForwardedClientGetsEOFWithLastResponse(t *testing.T) {
	f := newFakeServer(t)
	master := startNode(t, testOptions(f.socket))
	master.SetRoute(Local())
	n := startNode(t, testOptions("/nowhere"))
	n.SetRoute(Remote(master.rw))
	client, server := f.logIn(t, n.rw)
	write(t, client, command(wire.ComQuery, "SELECT"))
	readPacket(t, server)
	write(t, server, okPacket(1, 0))
	_ = server.Close()
	if _, p := readPacket(t, client); p[0] != wire.MarkOK {
		t.Errorf("got %q", p)
	}
	readEnd(t, client)
}

func TestConnectionsAboveMaxSessionsAreRefused(t *testing.T) {
	n, f := fakeMaster(t, func(o *Options) { o.MaxSessions = 1 })
	f.logIn(t, n.rw)
	c := dial(t, n.rw)
	if seq, p := readPacket(t, c); errorOf(t, p) != wire.CodeTooManyConnections || seq != 0 || !strings.Contains(string(p), "Too many connections") {
		t.Errorf("got %d %q", seq, p)
	}
	readEnd(t, c)
}

func TestSlowLoginTimesOut(t *testing.T) {
	n, f := fakeMaster(t, func(o *Options) { o.LoginLimit = 20 * time.Millisecond })
	client := dial(t, n.rw)
	// Ignore a write error: on a busy machine, LoginLimit may expire before the greeting is sent.
	_, _ = f.accept(t).Write(greetingPacket(1, capsNew, wire.CachingSHA2))
	_ = client.SetReadDeadline(time.Now().Add(testLimit))
	if _, err := io.Copy(io.Discard, client); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("a client that does not log in was not disconnected")
	}
}

// A client that has half-closed its connection still gets its response.
func TestHalfClosedClientGetsResponse(t *testing.T) {
	n, f := fakeMaster(t, nil)
	client, server := f.logIn(t, n.rw)
	write(t, client, command(wire.ComQuery, "SELECT"))
	if err := client.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	readPacket(t, server)
	readEnd(t, server)
	write(t, server, okPacket(1, 0))
	if _, p := readPacket(t, client); p[0] != wire.MarkOK {
		t.Errorf("got %q", p)
	}
	_ = server.Close()
	readEnd(t, client)
}

// A connection reset by the client leaves no session behind.
func TestSessionEndsWhenClientResetsConnection(t *testing.T) {
	n, f := fakeMaster(t, nil)
	client, server := f.logIn(t, n.rw)
	_ = client.(*net.TCPConn).SetLinger(0)
	_ = client.Close()
	readEnd(t, server)
	_ = server.Close()
	testenv.Eventually(t, "no session is left", func() bool { return n.Stats().RW.Open == 0 })
}

// A waiting client that disconnects is no longer counted as waiting.
func TestDisconnectedClientIsNotCountedAsWaiting(t *testing.T) {
	n := startNode(t, testOptions("/nowhere"))
	client := dial(t, n.rw)
	testenv.Eventually(t, "the client waits", func() bool { return n.Stats().RW.Waiting == 1 })
	_ = client.Close()
	testenv.Eventually(t, "nobody waits", func() bool { return n.Stats().RW.Waiting == 0 })
}

// A server that rejects the client's host sends an error and closes the connection. The client gets
// EOF immediately, although it has sent nothing.
func TestServerRefusalClosesClientConnection(t *testing.T) {
	n, f := fakeMaster(t, nil)
	client := dial(t, n.rw)
	server := f.accept(t)
	write(t, server, wire.AppendError(nil, 0, wire.Error{Code: 1130, Message: "Host is not allowed"}))
	_ = server.Close()
	if _, p := readPacket(t, client); errorOf(t, p) != 1130 {
		t.Errorf("got %q", p)
	}
	readEnd(t, client)
}
