package clientaddr

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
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

// TestGetpeernameReturnsClientAddress needs neither mysqld nor privileges, so it runs anywhere.
func TestGetpeernameReturnsClientAddress(t *testing.T) {
	a, err := New()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(os.Args[0], "small-server", a.Server().String())
	cmd.Stderr = os.Stderr
	started := a.Wrap(cmd)
	err = cmd.Start()
	started()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	ask := func(client string) string {
		for {
			c, err := a.Dial(ctx, netip.MustParseAddrPort(client), testLoops())
			if err != nil {
				if fault := a.Fault(); fault != nil {
					t.Fatal(fault)
				}
				select {
				case <-time.After(5 * time.Millisecond): // the server is not listening yet
					continue
				case <-ctx.Done():
					t.Fatal(err)
				}
			}
			if _, short := c.(*conn); !short || c.LocalAddr().Network() != "tcp" {
				t.Errorf("%s: the connection is %T at %s", client, c, c.LocalAddr().Network())
			}
			b, err := io.ReadAll(c)
			if cerr := c.Close(); err != nil || cerr != nil {
				t.Fatal(err, cerr)
			}
			return string(b)
		}
	}
	for _, client := range []string{"203.0.113.9:51234", "[2001:db8::7]:4000", "127.0.0.1:1"} {
		if got := ask(client); got != client+" <nil>" {
			t.Errorf("%s: %q", client, got)
		}
	}
	c, err := net.Dial("tcp", a.Server().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(30 * time.Second))
	if b, _ := io.ReadAll(c); string(b) != "invalid AddrPort transport endpoint is not connected" {
		t.Errorf("a direct connection: %q", b)
	}
}

// After starting the server, this program checks that it can access the server's file descriptors.
// The launcher process may still be calling exec at that time. The check must succeed regardless of
// how far exec has progressed.
func TestClientAddressesWorkAfterEveryServerStart(t *testing.T) {
	testenv.OnlyFull(t)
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

// The server may never call getpeername. Dial must still return if the server sends an error or
// closes the connection, or if ctx ends while the server stays silent.
func TestDialReturnsIfServerNeverCallsGetpeername(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	a := &Addresses{server: ln.Addr().(*net.TCPAddr).AddrPort(), clients: map[netip.AddrPort]*clientConn{}}
	client := netip.MustParseAddrPort("203.0.113.9:51234")
	for _, says := range []string{"too many connections", ""} {
		go func() {
			if c, err := ln.Accept(); err == nil {
				_, _ = io.WriteString(c, says)
				_ = c.Close()
			}
		}()
		c, err := a.Dial(t.Context(), client, testLoops())
		if says == "" {
			if err == nil {
				t.Error("Dial returned a connection that the server had closed")
			}
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		if b, err := io.ReadAll(c); string(b) != says || err != nil {
			t.Errorf("got %q, %v", b, err)
		}
		_ = c.Close()
	}
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		if c, err := ln.Accept(); err == nil {
			cancel()
			_, _ = io.Copy(io.Discard, c)
			_ = c.Close()
		}
	}()
	if _, err := a.Dial(ctx, client, testLoops()); !errors.Is(err, context.Canceled) {
		t.Errorf("with a silent server: %v", err)
	}
	if len(a.clients) > 0 {
		t.Errorf("%d clients are still known", len(a.clients))
	}
}

// A goroutine left over from an earlier server process must not overwrite the state of the current
// server process.
func TestErrorsFromPreviousServerProcessAreIgnored(t *testing.T) {
	var a Addresses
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
