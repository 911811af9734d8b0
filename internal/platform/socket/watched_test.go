package socket

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// testTimeout limits every wait. It is long enough for a busy machine.
const testTimeout = 30 * time.Second

// watchedPair returns the two ends of a connection, both watched by an event loop.
func watchedPair(t *testing.T, network, addr string) (a, b net.Conn) {
	t.Helper()
	l, err := NewLoops(1)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	a, b = rawPair(t, network, addr)
	a, b = l.Watch(a), l.Watch(b)
	t.Cleanup(func() { a.Close(); b.Close() })
	if watched(a) == nil || watched(b) == nil {
		t.Fatal("the loop does not watch them")
	}
	return a, b
}

// lend lets the event loop read c, by calling ServeReads in a new goroutine. Reading continues
// until the callback "take" returns false. The channel "got" receives the data, with "" for EOF.
// The channel "over" receives the result of ServeReads.
func lend(c net.Conn, take func(b []byte) bool) (got chan string, over chan error) {
	got, over = make(chan string, 1000), make(chan error, 1)
	w := watched(c)
	go func() {
		w.ServeReads(func(all bool) bool {
			for {
				buf := make([]byte, 100)
				n := 0
				err := error(nil)
				if cerr := w.Control(func(fd uintptr) { n, err = Read(fd, buf) }); cerr != nil || errors.Is(err, unix.EAGAIN) {
					return cerr == nil
				}
				got <- string(buf[:n])
				if n == 0 || !take(buf[:n]) {
					return false
				}
				if n < len(buf) && !all {
					return true
				}
			}
		}, func(err error) { over <- err })
	}()
	return got, over
}

func expect[T comparable](t *testing.T, from chan T, want T) {
	t.Helper()
	select {
	case got := <-from:
		if got != want {
			t.Fatalf("got %v, want %v", got, want)
		}
	case <-time.After(testTimeout):
		t.Fatalf("nothing came, want %v", want)
	}
}

func send(t *testing.T, c net.Conn, text string) {
	t.Helper()
	if _, err := c.Write([]byte(text)); err != nil {
		t.Fatal(err)
	}
}

func always([]byte) bool { return true }

// When a peer sends data and closes at once, the callback of ServeReads must get both the data and
// the EOF. The test repeats this, because the EOF can arrive before or after the event loop polls.
func TestEventLoopReportsEOFToReadCallback(t *testing.T) {
	for network, addr := range map[string]string{"tcp": "127.0.0.1:0", "unix": filepath.Join(t.TempDir(), "s")} {
		for range 300 {
			a, b := watchedPair(t, network, addr)
			got, over := lend(b, always)
			send(t, a, "one")
			expect(t, got, "one")
			send(t, a, "two")
			if err := a.Close(); err != nil {
				t.Fatal(err)
			}
			expect(t, got, "two")
			expect(t, got, "")
			expect(t, over, nil)
			_ = b.Close()
		}
	}
}

// ServeReads ends when the callback returns false, at the deadline, or on Close. In the first two
// cases the connection remains usable.
func TestServeReadsEndsOnCallbackResultDeadlineOrClose(t *testing.T) {
	a, b := watchedPair(t, "tcp", "127.0.0.1:0")
	got, over := lend(b, func(b []byte) bool { return string(b) != "enough" })
	send(t, a, "enough")
	expect(t, got, "enough")
	expect(t, over, nil)

	_, over = lend(b, always)
	_ = b.SetReadDeadline(time.Unix(1, 0))
	expect(t, over, os.ErrDeadlineExceeded)
	_ = b.SetReadDeadline(time.Now().Add(time.Millisecond))
	_, over = lend(b, always)
	expect(t, over, os.ErrDeadlineExceeded)

	_ = b.SetReadDeadline(time.Time{})
	got, over = lend(b, always)
	send(t, a, "more")
	expect(t, got, "more")
	_ = b.Close()
	expect(t, over, net.ErrClosed)
}

// The loop keeps serving other connections while one callback blocks. The test covers three cases:
// the callback blocks after calling HandOff, blocks inside a write, or blocks without calling
// HandOff.
func TestBlockedCallbackDoesNotStallLoop(t *testing.T) {
	l, err := NewLoops(1)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	open := func() (peer, own net.Conn) {
		peer, own = rawPair(t, "tcp", "127.0.0.1:0")
		own = l.Watch(own)
		t.Cleanup(func() { _ = own.Close() })
		return peer, own
	}
	peer, other := open()
	got, _ := lend(other, always)
	for name, wait := range map[string]func(from, to net.Conn, until chan struct{}){
		"leaves":                 func(from, _ net.Conn, until chan struct{}) { HandOff(from); <-until },
		"blocks without HandOff": func(_, _ net.Conn, until chan struct{}) { <-until },
		"writes": func(_, to net.Conn, _ chan struct{}) {
			_, _ = to.Write(make([]byte, 64<<20)) // blocks until the destination connection is closed
		},
	} {
		t.Run(name, func(t *testing.T) {
			asker, from := open()
			_, to := open()
			Pair(from, to)
			until, waits := make(chan struct{}), make(chan bool, 1)
			_, over := lend(from, func([]byte) bool {
				waits <- true
				wait(from, to, until)
				return false
			})
			send(t, peer, "before")
			expect(t, got, "before") // the event loop is now reading the connection
			send(t, asker, "wait")
			expect(t, waits, true)
			for range 3 {
				send(t, peer, "still here")
				expect(t, got, "still here")
			}
			close(until)
			_ = to.Close()
			expect(t, over, nil)
		})
	}
}
