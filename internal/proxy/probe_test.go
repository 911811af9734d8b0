package proxy

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/pki"
	"github.com/phxsql/phxsql/internal/platform/proc"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/header"
)

// probeNodes starts a master and a member that forwards to it. Both require TLS, and a PROXY protocol
// header from this machine. Their server never responds.
func probeNodes(t *testing.T, changeMaster, changeMember func(*Options, *pki.Options)) (master, member *node) {
	t.Helper()
	if !socket.DefersAck() {
		t.Skip("the system does not defer the TCP handshake")
	}
	server := newFakeServer(t)
	start := func(id uint64, change func(*Options, *pki.Options)) *node {
		opt, certificates := testOptions(server.socket), pki.Options{Derive: func(label string) []byte { return []byte(label) }}
		opt.Node, opt.VerificationKeysOf = id, func(uint64) [][]byte { return [][]byte{hopSecret} }
		opt.Trusted = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}
		opt.OnConnection = func(e ConnectionEvent) { t.Errorf("a probe is in the connection log: %+v", e) }
		if change != nil {
			change(&opt, &certificates)
		}
		ports, err := pki.New(certificates)
		if err != nil {
			t.Fatal(err)
		}
		opt.TLS = &countedTLS{Security: ports}
		n := startNode(t, opt)
		n.SetRequireTLS(true)
		return n
	}
	master, member = start(1, changeMaster), start(2, changeMember)
	master.SetRoute(Local())
	member.SetRoute(Remote(master.rw))
	return master, member
}

// countedTLS counts the handshakes with other members that a node begins.
type countedTLS struct {
	Security
	handshakes atomic.Int32
}

func (c *countedTLS) ToMember(client *x509.Certificate) (*tls.Config, error) {
	c.handshakes.Add(1)
	return c.Security.ToMember(client)
}

func always(string) bool { return true }

func TestProbesLeaveNoTrace(t *testing.T) {
	master, member := probeNodes(t, nil, nil)
	for _, n := range []*node{master, member} {
		n.SetLocal(true, "")
		for _, prober := range []*Prober{
			n.NewProber(true, n.rw, always), n.NewProber(false, n.ro, always), n.NewProber(true, n.rw, func(string) bool { return false }),
		} {
			for range 10 {
				if f := prober.Probe(t.Context()); f != nil {
					t.Fatalf("%+v", f)
				}
			}
		}
	}
	for _, n := range []*node{master, member} {
		if st := n.Stats(); st.RW != (PortStats{}) || st.RO != (PortStats{}) || n.Connections().Server.Used != 0 {
			t.Errorf("the probes were counted: %+v", st)
		}
	}
}

func TestProbeNamesTheCause(t *testing.T) {
	closed := listen(t, "tcp", "127.0.0.1:0")
	_ = closed.Close()
	silent := listen(t, "tcp", "127.0.0.1:0")
	for name, c := range map[string]struct {
		member func(*Options, *pki.Options)
		fault  func(master, member *node)
		want   PathFault
	}{
		"no master":        {fault: func(_, m *node) { m.SetRoute(None("election")) }, want: PathFault{Cause: CauseNoRoute}},
		"former master":    {fault: func(m, _ *node) { m.SetRoute(None("deposed")) }, want: PathFault{Cause: CauseNoRoute, Shared: true}},
		"closed port":      {fault: func(_, m *node) { m.SetRoute(Remote(closed.Addr().String())) }, want: PathFault{Cause: CauseUnreachable}},
		"own port closed":  {fault: func(_, m *node) { _ = m.Close() }, want: PathFault{Cause: CauseUnreachable}},
		"invalid name":     {fault: func(_, m *node) { m.SetRoute(Remote("db..1:3306")) }, want: PathFault{Cause: CauseNameLookup}},
		"own port is full": {fault: func(_, m *node) { m.SetLimits(0, testLimit) }, want: PathFault{Cause: CauseConnections}},
		"master is full":   {fault: func(m, _ *node) { m.SetLimits(0, testLimit) }, want: PathFault{Cause: CauseConnections, Shared: true}},
		"silent member": {
			member: func(o *Options, _ *pki.Options) { o.DialLimit = 200 * time.Millisecond },
			fault:  func(_, m *node) { m.SetRoute(Remote(silent.Addr().String())) }, want: PathFault{Cause: CauseUnreachable},
		},
		"mysqld fails": {
			fault: func(m, _ *node) { m.SetServerFault(&PathFault{Cause: CauseServer}) }, want: PathFault{Cause: CauseServer, Shared: true},
		},
		"source is down": {
			fault: func(_, m *node) { m.SetRoute(ToSource(closed.Addr().String())) }, want: PathFault{Cause: CauseUnreachable, External: true},
		},
		"other secret": {
			member: func(o *Options, _ *pki.Options) { o.SigningKeyFor = func(string) []byte { return []byte("other") } },
			want:   PathFault{Cause: CauseMemberTLS},
		},
		"clock is ahead": {
			member: func(_ *Options, o *pki.Options) { o.Now = func() time.Time { return time.Now().AddDate(0, 1, 0) } },
			want:   PathFault{Cause: CauseMemberTLS},
		},
	} {
		t.Run(name, func(t *testing.T) {
			master, member := probeNodes(t, nil, c.member)
			if c.fault != nil {
				c.fault(master, member)
			}
			f := member.NewProber(true, member.rw, always).Probe(t.Context())
			if f == nil || f.Cause != c.want.Cause || f.Shared != c.want.Shared || f.External != c.want.External {
				t.Errorf("got %+v, want %+v", f, c.want)
			}
		})
	}
}

// Probes repeat no handshake, but the first one after a change on either side finds the fault.
func TestProbesRepeatHandshakeOnlyAfterChange(t *testing.T) {
	for side := range 2 {
		var monthsAhead [2]atomic.Int32
		began := time.Now()
		clock := func(i int) func(*Options, *pki.Options) {
			return func(_ *Options, o *pki.Options) {
				o.Now = func() time.Time { return began.AddDate(0, int(monthsAhead[i].Load()), 0) }
			}
		}
		_, member := probeNodes(t, clock(0), clock(1))
		prober := member.NewProber(true, member.rw, always)
		for range 5 {
			if f := prober.Probe(t.Context()); f != nil {
				t.Fatalf("%+v", f)
			}
		}
		if n := member.opt.TLS.(*countedTLS).handshakes.Load(); n != 1 {
			t.Errorf("%d handshakes", n)
		}
		monthsAhead[side].Store(24)
		for range 2 {
			if f := prober.Probe(t.Context()); f == nil || f.Cause != CauseMemberTLS {
				t.Errorf("after a jump of clock %d: %+v", side, f)
			}
		}
	}
}

// A port that takes probes for clients, as it does behind a TCP proxy, soon sees no more of them.
func TestUnrecognizedProbesStop(t *testing.T) {
	_, member := probeNodes(t, nil, nil)
	ln, accepted := listen(t, "tcp", "127.0.0.1:0"), make(chan net.Conn, 32)
	go func() {
		for c, err := ln.Accept(); err == nil; c, err = ln.Accept() {
			_, _ = c.Write(greetingPacket(1, capsNew, wire.CachingSHA2))
			accepted <- c
		}
	}()
	member.SetRoute(Remote(ln.Addr().String()))
	prober := member.NewProber(true, member.rw, always)
	for range 10 {
		if f := prober.Probe(t.Context()); f != nil {
			t.Fatalf("%+v", f)
		}
	}
	last, probes := dial(t, ln.Addr().String()), 0
	for c := <-accepted; c.RemoteAddr().String() != last.LocalAddr().String(); c = <-accepted {
		_ = c.Close()
		probes++
	}
	if probes != maxUnrecognized {
		t.Errorf("the port has accepted %d probes", probes)
	}
}

// A failed login counts once, at the node that the client has connected to.
func TestFailedLoginsAreCountedByCause(t *testing.T) {
	master, other, _ := tlsNodes(t, func(o *Options) { o.HoldLimit = time.Second })
	var want [len(Causes)]uint64
	expect := func(c Cause, change func(*mysql.Config)) {
		t.Helper()
		if err := openDB(t, other.rw, "sha2", change).Ping(); err == nil {
			t.Fatalf("%s: the login has succeeded", c)
		}
		want[slices.Index(Causes[:], c)]++
		testenv.Eventually(t, string(c)+" is counted", func() bool { return other.Stats().RW.Failed == want })
	}
	expect(CauseDenied, func(c *mysql.Config) { c.Passwd = "wrong" })
	expect(CauseTLSHandshake, func(c *mysql.Config) { c.TLSConfig = "true" })
	other.SetRequireTLS(true)
	expect(CauseTLSRequired, nil)
	master.SetLimits(0, time.Second)
	expect(CauseConnections, withTLS)
	other.SetLimits(10, 50*time.Millisecond)
	other.SetRoute(None("election"))
	expect(CauseNoRoute, withTLS)
	_ = master.Close()
	other.SetRoute(Remote(master.rw))
	expect(CauseUnreachable, withTLS)
}

func TestClientsLeaveFileDescriptorsForTheNode(t *testing.T) {
	n, f := fakeMaster(t, nil)
	limit := proc.FileLimit()
	n.otherFiles.Store(int64(limit - limit/reservedShare - reservedFiles - FilesPerSession))
	f.logIn(t, n.rw)
	if _, p := readPacket(t, dial(t, n.ro)); errorOf(t, p) != wire.CodeTooManyConnections || !strings.Contains(string(p), "file descriptors") {
		t.Errorf("got %q", p)
	}
	if fault := n.NewProber(true, n.rw, always).Probe(t.Context()); fault == nil || fault.Cause != CauseFiles {
		t.Errorf("the probe reports %+v", fault)
	}
	if _, err := n.CountFiles(); err != nil {
		t.Fatal(err)
	}
	f.logIn(t, n.ro)
}

// A prober that is not scheduled in time is refused like a client, but only a client's refusal is logged.
func TestLateProbesAreNotLogged(t *testing.T) {
	events := make(chan ConnectionEvent, 3)
	opt := testOptions(newFakeServer(t).socket)
	opt.DialLimit = testLimit
	opt.ServerSessions = func() int { return 0 }
	opt.Member = func(netip.Addr) bool { return true }
	opt.OnConnection = func(e ConnectionEvent) { events <- e }
	n := startNode(t, opt)
	n.SetRoute(Local())
	refused := func() net.Conn {
		c := dial(t, n.rw)
		readPacket(t, c)
		return c
	}
	write(t, refused(), header.AppendProbe(nil, hopSecret, 1, time.Now()))
	socket.Reset(refused())
	client := refused()
	client.Close()
	n.Close()
	if len(events) != 1 || (<-events).Client.String() != client.LocalAddr().String() {
		t.Errorf("the client's refusal is not the only event: %d", len(events))
	}
}
