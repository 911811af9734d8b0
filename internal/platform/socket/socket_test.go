package socket

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// pair returns the two ends of a connection.
func pair(t *testing.T, network, addr string) (a, b net.Conn) {
	a, b = rawPair(t, network, addr)
	return Wrap(a), Wrap(b)
}

func rawPair(t *testing.T, network, addr string) (a, b net.Conn) {
	t.Helper()
	ln, err := net.Listen(network, addr)
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	if a, err = net.Dial(network, ln.Addr().String()); err != nil {
		t.Fatal(err)
	}
	if b, err = ln.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { a.Close(); b.Close() })
	return a, b
}

// pairs has a constructor for each kind of connection.
var pairs = map[string]func(t *testing.T, network, addr string) (a, b net.Conn){"wrapped": pair, "watched": watchedPair}

// The test writes more than the socket buffers hold, in chunks both smaller and larger than
// maxShort.
func TestLargeTransferArrivesIntact(t *testing.T) {
	for network, addr := range map[string]string{"tcp": "127.0.0.1:0", "unix": filepath.Join(t.TempDir(), "s")} {
		for kind, pair := range pairs {
			t.Run(network+" "+kind, func(t *testing.T) { testLargeTransfer(t, pair, network, addr) })
		}
	}
}

func testLargeTransfer(t *testing.T, pair func(t *testing.T, network, addr string) (a, b net.Conn), network, addr string) {
	a, b := pair(t, network, addr)
	want := make([]byte, 20<<20)
	for i := range want {
		want[i] = byte(i / 1000)
	}
	go func() {
		for at, n := 0, 1; at < len(want); n = n*3 + 1 {
			if n > 4<<20 {
				n = 1
			}
			chunk := want[at:min(at+n, len(want))]
			if w, err := a.Write(chunk); w != len(chunk) || err != nil {
				t.Errorf("wrote %d bytes of %d: %v", w, len(chunk), err)
			}
			at += len(chunk)
		}
		if err := a.(Stream).CloseWrite(); err != nil {
			t.Error(err)
		}
	}()
	if got, err := io.ReadAll(b); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("%d bytes came, or they differ: %v", len(got), err)
	}
}

// Errors must have the same types as the errors of package net, because callers inspect these
// types.
func TestErrorTypesMatchStandardNetPackage(t *testing.T) {
	for kind, pair := range pairs {
		t.Run(kind, func(t *testing.T) {
			a, b := pair(t, "tcp", "127.0.0.1:0")
			checkConnErrors(t, a, b)
		})
	}
}

func checkConnErrors(t *testing.T, a, b net.Conn) {
	t.Helper()
	if err := a.SetReadDeadline(time.Now().Add(time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	_, err := a.Read(make([]byte, 1))
	if late := net.Error(nil); !errors.Is(err, os.ErrDeadlineExceeded) || !errors.As(err, &late) || !late.Timeout() {
		t.Errorf("after the deadline: %v", err)
	}
	if n, err := a.Read(nil); n != 0 || err != nil {
		t.Errorf("read of nothing: %d, %v", n, err)
	}
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	for range 1000 { // keep writing until the peer's reset arrives
		if _, err = a.Write([]byte{1}); err != nil {
			break
		}
		time.Sleep(time.Millisecond)
	}
	if e := (*net.OpError)(nil); !errors.As(err, &e) || e.Op != "write" || e.Addr == nil {
		t.Errorf("write to a closed peer: %v", err)
	}
	if err := a.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := a.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
		t.Errorf("read after close: %v", err)
	}
}

func TestWrapIgnoresNonSockets(t *testing.T) {
	a, b := net.Pipe()
	defer a.Close()
	defer b.Close()
	if Wrap(a) != a {
		t.Error("a pipe in memory was taken for a socket")
	}
}
