package proxy

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// scriptedStream answers a dump request with the bytes that a test supplies. When its session ends, it writes the
// bytes in last, as a real stream flushes its buffer.
type scriptedStream struct {
	id    chan uint32
	parts chan []byte
	last  []byte
}

func newScriptedStream() *scriptedStream {
	return &scriptedStream{id: make(chan uint32, 1), parts: make(chan []byte, 1)}
}

func (*scriptedStream) Handles(command byte, _ []byte, _ *sqltext.Script) bool {
	return protocol.IsStream(command)
}

func (h *scriptedStream) Answer(ctx context.Context, x *Exchange) error {
	id, err := x.Stream()
	for h.id <- id; err == nil; {
		select {
		case b := <-h.parts:
			_, err = x.Write(b)
		case <-ctx.Done():
			_, _ = x.Write(h.last)
			return ctx.Err()
		}
	}
	return err
}

func (h *scriptedStream) install(o *Options) { o.Interceptor = Interceptors{h, Killer{}} }

// open begins an independent stream at a port, and returns the client's connection and the session's ID.
func (h *scriptedStream) open(t *testing.T, f *fakeServer, addr string) (net.Conn, uint32) {
	t.Helper()
	client, server := f.logIn(t, addr)
	write(t, client, command(wire.ComBinlogDump, "request"))
	if _, p := readPacket(t, server); p[0] != wire.ComQuit {
		t.Fatalf("the server gets %q", p)
	}
	readEnd(t, server)
	return client, <-h.id
}

// deliver sends an event, and checks that the client receives it.
func (h *scriptedStream) deliver(t *testing.T, client net.Conn, seq byte) {
	t.Helper()
	h.parts <- eventPacket(seq)
	if got, p := readPacket(t, client); got != seq || string(p) != "\x00event" {
		t.Fatalf("packet %d is %d, %q", seq, got, p)
	}
}

func eventPacket(seq byte) []byte { return wire.AppendPacket(nil, seq, []byte("\x00event")) }

// readInterruption checks that a stream ends with the error of a lost connection.
func readInterruption(t *testing.T, client net.Conn, seq byte) {
	t.Helper()
	if got, p := readPacket(t, client); got != seq || errorOf(t, p) != wire.CodeServerLost {
		t.Fatalf("packet %d is %d, %q", seq, got, p)
	}
	readEnd(t, client)
}

func readReset(t *testing.T, client net.Conn) {
	t.Helper()
	if _, err := io.Copy(io.Discard, client); !errors.Is(err, syscall.ECONNRESET) {
		t.Fatalf("the stream ends with %v, want a reset", err)
	}
}

func TestStreamOutlivesItsServer(t *testing.T) {
	for _, port := range []string{"rw", "ro"} {
		h := newScriptedStream()
		n, f := fakeMaster(t, h.install)
		client, id := h.open(t, f, map[string]string{"rw": n.rw, "ro": n.ro}[port])
		write(t, client, command(wire.ComPing, ""))
		h.deliver(t, client, 1)
		if left, err := n.Drain(t.Context()); left != 0 || err != nil {
			t.Errorf("drained: %d left, %v", left, err)
		}
		n.Cut("the server is lost")
		n.Dismiss(t.Context(), Dismissal{LocalReads: true})
		n.SetLocal(false, "the server restarts")
		n.SetRoute(Remote(listen(t, "tcp", "127.0.0.1:0").Addr().String()))
		h.deliver(t, client, 2)
		if harmed, _ := n.Harmed(time.Time{}); len(harmed) > 0 || n.Migrating() > 0 {
			t.Errorf("harmed: %v, migrating: %d", harmed, n.Migrating())
		}
		if list := n.Streams(); len(list) != 1 || list[0].Connection != id || list[0].Port != port {
			t.Errorf("the streams are %+v, want %d", list, id)
		}
		if _, ended := n.EndDetached(id); !ended {
			t.Fatalf("session %d is not found", id)
		}
		readInterruption(t, client, 3)
	}
}

// startFollower starts a node that forwards its read-write port to a master.
func startFollower(t *testing.T, master *node, change func(*Options)) *node {
	t.Helper()
	opt := testOptions("unused")
	opt.Node = 2
	change(&opt)
	n := startNode(t, opt)
	n.SetRoute(Remote(master.rw))
	return n
}

func TestFollowerServesStreamOfReadWritePort(t *testing.T) {
	h := newScriptedStream()
	master, f := fakeMaster(t, nil)
	follower := startFollower(t, master, func(o *Options) {
		h.install(o)
		o.ServesStreams = func(context.Context) bool { return true }
	})
	client, _ := h.open(t, f, follower.rw)
	_ = master.Close()
	h.deliver(t, client, 1)
	_ = follower.Close()
	readInterruption(t, client, 2)
}

// A member that leaves a stream to the master passes on the error with which a drain ends them.
func TestDrainInterruptsForwardedStream(t *testing.T) {
	h := newScriptedStream()
	master, f := fakeMaster(t, h.install)
	client, server := f.logIn(t, startFollower(t, master, func(*Options) {}).rw)
	write(t, client, command(wire.ComBinlogDump, "request"))
	readPacket(t, server) // SET SESSION wait_timeout
	write(t, server, okPacket(1, 0))
	h.deliver(t, client, 1)
	if left, err := master.Drain(t.Context()); left != 0 || err != nil {
		t.Errorf("drained: %d left, %v", left, err)
	}
	readInterruption(t, client, 2)
}

// The other side of a relayed stream can close it anywhere, and without a packet.
func TestRelayedStreamEndsNoticeably(t *testing.T) {
	for _, sent := range []int{0, wire.HeaderSize + 2} {
		n, f := fakeMaster(t, nil)
		client, server := f.logIn(t, n.rw)
		write(t, client, command(wire.ComBinlogDump, "request"))
		readPacket(t, server)
		write(t, server, concat(eventPacket(1), eventPacket(2)[:sent]))
		readPacket(t, client)
		_ = server.Close()
		if sent == 0 {
			readInterruption(t, client, 2)
		} else {
			readReset(t, client)
		}
	}
}

func TestEndingStreamCompletesItsPayload(t *testing.T) {
	long := concat(wire.AppendPacket(nil, 1, make([]byte, wire.MaxPayload))[:wire.HeaderSize+wire.MaxPayload], wire.AppendPacket(nil, 2, nil))
	for _, c := range []struct {
		payload []byte
		sent    int
		seq     byte
	}{{eventPacket(1), 2, 2}, {eventPacket(1), 6, 2}, {long, len(long) - wire.HeaderSize, 3}} {
		h := newScriptedStream()
		h.last = concat(c.payload[c.sent:], eventPacket(c.seq))
		n, f := fakeMaster(t, h.install)
		client, id := h.open(t, f, n.rw)
		h.parts <- c.payload[:c.sent]
		got := make([]byte, len(c.payload))
		_, err := io.ReadFull(client, got[:c.sent])
		n.EndDetached(id)
		_, errRest := io.ReadFull(client, got[c.sent:])
		if err := errors.Join(err, errRest); err != nil || !bytes.Equal(got, c.payload) {
			t.Fatalf("the payload is incomplete after %d bytes: %v", c.sent, err)
		}
		readInterruption(t, client, c.seq)
	}
}

func TestStreamOfStalledReaderIsReset(t *testing.T) {
	h := newScriptedStream()
	n, f := fakeMaster(t, h.install)
	client, _ := h.open(t, f, n.rw)
	h.parts <- bytes.Repeat(eventPacket(1), 4<<20) // more than the sockets can buffer
	readPacket(t, client)
	_ = n.Close()
	readReset(t, client)
}

func TestKillEndsStream(t *testing.T) {
	for _, text := range []string{"KILL", "KILL QUERY"} {
		h := newScriptedStream()
		n, f := fakeMaster(t, h.install)
		client, id := h.open(t, f, n.rw)
		killer, _ := f.logIn(t, n.ro)
		write(t, killer, command(wire.ComQuery, fmt.Sprint(text, " ", id)))
		if _, p := readPacket(t, killer); p[0] != wire.MarkOK {
			t.Fatalf("%s: %q", text, p)
		}
		readInterruption(t, client, 1)
	}
}

// exclusiveConn is a connection that, like a compressed one, must not be read by two goroutines. Its first Read is slow.
type exclusiveConn struct {
	net.Conn
	t       *testing.T
	readers atomic.Int32
	entered chan struct{}
	slow    sync.Once
}

func (c *exclusiveConn) Read(b []byte) (int, error) {
	if c.readers.Add(1) > 1 {
		c.t.Error("the client is read concurrently")
	}
	defer c.readers.Add(-1)
	c.slow.Do(func() {
		close(c.entered)
		<-time.After(100 * time.Millisecond)
	})
	return c.Conn.Read(b)
}

// briefStream ends its stream at once, as a non-blocking dump does at the end of the log.
type briefStream struct {
	*scriptedStream
	t *testing.T
}

func (h briefStream) Answer(_ context.Context, x *Exchange) error {
	x.s.mu.Lock()
	conn := &exclusiveConn{Conn: x.s.client, t: h.t, entered: make(chan struct{})}
	x.s.client = conn
	x.s.mu.Unlock()
	id, err := x.Stream()
	h.id <- id
	<-conn.entered
	return err
}

func TestEndOfStreamDoesNotReadClientConcurrently(t *testing.T) {
	h := briefStream{newScriptedStream(), t}
	n, f := fakeMaster(t, func(o *Options) { o.Interceptor = h })
	client, _ := h.open(t, f, n.rw)
	readEnd(t, client)
}
