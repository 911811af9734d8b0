package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"runtime"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/pki"
)

// The proxy must hold 5,000 idle sessions in 100 MB. The test keeps its own ends of the connections
// as bare file descriptors, so that they do not add to the measurement.
func TestIdleSessionsUseLittleMemory(t *testing.T) {
	const (
		sessions = 1000 // stacks are allocated in blocks, which distorts the result for few sessions
		limit    = 100e6 / 5000
	)
	if raceEnabled {
		testenv.RunBy(t, "test") // the race detector distorts memory use
	}
	ports, err := pki.New(pki.Options{Derive: derive, Cluster: "test"})
	if err != nil {
		t.Fatal(err)
	}
	f := newFakeServer(t)
	opt := testOptions(f.socket)
	opt.TLS, opt.NeedsTLS = ports, func(context.Context, string) bool { return false }
	n := startNode(t, opt)
	n.SetRoute(Local())
	number := uint32(0)
	for _, secure := range []bool{false, true} {
		var ends []int
		open := func() {
			number++
			client, server := f.logInTo(t, n.rw, number, secure)
			write(t, client, pointSelect)
			readPacket(t, server)
			write(t, server, pointAnswer)
			for range 4 {
				readPacket(t, client)
			}
			ends = append(ends, detachFile(t, client), detachFile(t, server))
		}
		open()
		before := memoryInUse()
		for range sessions {
			open()
		}
		if each := (memoryInUse() - before) / sessions; each > limit {
			t.Errorf("TLS %v: an idle session takes %d bytes, limit %d", secure, each, int(limit))
		} else {
			t.Logf("TLS %v: %d bytes", secure, each)
		}
		for _, e := range ends {
			_ = unix.Close(e)
		}
	}
}

// memoryInUse returns the bytes in use by heap objects and stacks.
func memoryInUse() int {
	var m runtime.MemStats
	for range 6 { // a sync.Pool keeps its objects for two GC cycles
		runtime.GC()
	}
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc + m.StackInuse)
}

// detachFile closes a net.Conn but keeps the connection open through a duplicate file descriptor,
// which it returns.
func detachFile(t *testing.T, c net.Conn) int {
	t.Helper()
	if s, ok := c.(*tls.Conn); ok {
		c = s.NetConn()
	}
	defer c.Close()
	raw, err := c.(syscall.Conn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	duplicate := 0
	controlErr := raw.Control(func(fd uintptr) { duplicate, err = unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0) })
	if err := errors.Join(controlErr, err); err != nil {
		t.Fatal(err)
	}
	return duplicate
}

// logInTo is like logIn, but assigns the given connection ID, and can use TLS between the client
// and the proxy. It does not register a test cleanup for the connections.
func (f *fakeServer) logInTo(t *testing.T, addr string, number uint32, secure bool) (client, server net.Conn) {
	t.Helper()
	client, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	if server, err = f.ln.Accept(); err != nil {
		t.Fatal(err)
	}
	caps := uint32(capsNew)
	if secure {
		caps |= wire.CapSSL
	}
	write(t, server, greetingPacket(number, caps, wire.CachingSHA2))
	readPacket(t, client)
	login := loginResponse(caps, wire.CachingSHA2)
	if secure {
		write(t, client, wire.AppendPacket(nil, 1, login[wire.HeaderSize:][:wire.TLSRequestSize]))
		client = tls.Client(client, &tls.Config{InsecureSkipVerify: true,
			CurvePreferences: []tls.CurveID{tls.X25519}}) // like MySQL's clients; the proxy belongs to the test
		login[3]++
	}
	write(t, client, login)
	readPacket(t, server)
	write(t, server, okPacket(2, 0))
	if _, p := readPacket(t, client); p[0] != wire.MarkOK {
		t.Fatalf("login: got %q", p)
	}
	return client, server
}
