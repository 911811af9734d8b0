package clientaddr

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/platform/socket"
)

// smallServer is a minimal stand-in for mysqld. It sends each client the address that getpeername
// returns for the connection.
func smallServer(addr string) {
	ln, err := net.Listen("tcp", addr)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	for {
		c, err := ln.Accept()
		if err != nil {
			os.Exit(1)
		}
		raw, _ := c.(*net.TCPConn).SyscallConn()
		_ = raw.Control(func(fd uintptr) {
			_, _ = unix.Getpeername(int(fd)) // call it twice, as the kernel does after a signal
			who, err := unix.Getpeername(int(fd))
			fmt.Fprintf(c, "%v %v", addrOf(who), err)
		})
		_ = c.Close()
	}
}

// dialDirectly connects to the server as another program would.
func dialDirectly(t *testing.T, a *Addresses) net.Conn {
	t.Helper()
	a.mu.Lock()
	name := nameOf(a.listener)
	a.mu.Unlock()
	network := "tcp"
	if strings.HasPrefix(name, "@") {
		network = "unix"
	}
	c, err := net.Dial(network, name)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(30 * time.Second))
	return c
}

// TestGetpeernameReturnsClientAddress needs neither mysqld nor root.
func TestGetpeernameReturnsClientAddress(t *testing.T) {
	testenv.NeedsClientAddresses(t)
	t.Run("unix", func(t *testing.T) { testGetpeername(t, true) })
	t.Run("tcp", func(t *testing.T) { testGetpeername(t, false) })
}

func testGetpeername(t *testing.T, replaces bool) {
	a, err := New()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(os.Args[0], "small-server", a.Server().String())
	cmd.Stderr = os.Stderr
	if !replaces { // the kernel then reports the version 2.6
		cmd.Env = append(os.Environ(), oldKernel+"=1")
	}
	started := a.Wrap(cmd)
	err = cmd.Start()
	started()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	ask := func(client string) (string, error) {
		c, err := a.Dial(netip.MustParseAddrPort(client), testLoops())
		if err != nil {
			return "", err
		}
		defer c.Close()
		if network := c.LocalAddr().Network(); network != "tcp" {
			t.Errorf("%s: the network is %s", client, network)
		}
		b, err := io.ReadAll(c)
		return string(b), err
	}
	testenv.EventuallyNil(t, "the server to listen", func() error {
		_, err := ask("127.0.0.1:2")
		return err
	})
	for _, client := range []string{"203.0.113.9:51234", "[2001:db8::7]:4000", "127.0.0.1:1"} {
		if got, err := ask(client); got != client+" <nil>" {
			t.Errorf("%s: %q, %v", client, got, err)
		}
	}
	c := dialDirectly(t, a)
	if replaced := c.RemoteAddr().Network() == "unix"; replaced != (replaces && canReplaceListener()) {
		t.Errorf("the server listens on %v", c.RemoteAddr())
	}
	if b, _ := io.ReadAll(c); string(b) != "invalid AddrPort transport endpoint is not connected" {
		t.Errorf("a direct connection: %q", b)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.clients) > 0 {
		t.Errorf("%d clients are still known", len(a.clients))
	}
}

func addrOf(a unix.Sockaddr) netip.AddrPort {
	switch a := a.(type) {
	case *unix.SockaddrInet4:
		return netip.AddrPortFrom(netip.AddrFrom4(a.Addr), uint16(a.Port))
	case *unix.SockaddrInet6:
		return netip.AddrPortFrom(netip.AddrFrom16(a.Addr), uint16(a.Port))
	}
	return netip.AddrPort{}
}

// After starting the server, this program checks that it can access the server's file descriptors.
// The launcher process may still be calling exec at that time. The check must succeed regardless of
// how far exec has progressed.
func TestClientAddressesWorkAfterEveryServerStart(t *testing.T) {
	testenv.OnlyFull(t)
	testenv.NeedsClientAddresses(t)
	a, err := New()
	if err != nil {
		t.Fatal(err)
	}
	for i := range 120 {
		cmd := exec.Command("sleep", "60")
		started := a.Wrap(cmd)
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Duration(i) * 40 * time.Microsecond) // vary the moment of the check
		started()
		testenv.Eventually(t, "the check", func() bool { return !errors.Is(a.Err(), errNotRunning) })
		err := a.Err()
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if err != nil {
			t.Fatalf("start %d: %v", i, err)
		}
	}
}

// A goroutine left over from an earlier server process must not overwrite the state of the current
// server process.
func TestErrorsFromPreviousServerProcessAreIgnored(t *testing.T) {
	a := Addresses{server: netip.MustParseAddrPort("127.0.0.1:1")}
	earlier := a.begin()
	a.begin()(nil)
	notSocket, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	a.serve(notSocket, 0, earlier)
	earlier(errNotRunning)
	if err := a.Err(); err != nil {
		t.Errorf("state of the running server: %v", err)
	}
}

var testLoops = sync.OnceValue(func() *socket.Loops {
	loops, err := socket.NewLoops(1)
	if err != nil {
		panic(err)
	}
	return loops
})
