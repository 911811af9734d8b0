package transport

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/paxos"
)

// TestDirectWritesNeverBlock fills a connection that is not being read, and then checks that all
// data arrives in order.
func TestDirectWritesNeverBlock(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	from, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer from.Close()
	to, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer to.Close()
	d := newDirect(from)
	var want []byte
	var rest [][]byte
	for i := 0; len(rest) == 0; i++ {
		if i == 1000 {
			t.Fatal("64 MB fit into a connection that nobody reads")
		}
		pieces := [][]byte{bytes.Repeat([]byte{byte(i)}, 64<<10), {1, 2, 3}, bytes.Repeat([]byte{byte(i + 1)}, 100)}[:1+2*(i%2)]
		want = append(want, bytes.Join(pieces, nil)...)
		rest = d.write(pieces)
	}
	go func() {
		for _, p := range rest {
			from.Write(p)
		}
		from.Close()
	}()
	got, err := io.ReadAll(to)
	if err != nil || !bytes.Equal(got, want) {
		t.Fatalf("%d bytes came, want %d, or they differ: %v", len(got), len(want), err)
	}
	closed := [][]byte{{1}}
	if left := d.write(closed); len(left) != 1 {
		t.Error("a closed connection took something")
	}
}

// TestDirectWriteRequiresIdleConnection checks when a caller of Send may write to the socket
// itself, bypassing the writer goroutine. Such a direct write needs the outbox's write lock. The
// caller must not get the lock if the connection is busy, the write is large, or the lock is
// already held. Releasing the lock must wake the writer goroutine if data was queued meanwhile.
func TestDirectWriteRequiresIdleConnection(t *testing.T) {
	o := newOutbox(1<<20, false)
	woken := func() bool {
		select {
		case <-o.wake:
			return true
		default:
			return false
		}
	}
	now := int64(time.Second)
	o.putMessages(0, vote())
	if !o.tryLockDirect(now) || woken() {
		t.Fatal("no direct write on an idle connection")
	}
	if o.tryLockDirect(now) || o.tryLock() || woken() {
		t.Fatal("the write lock was acquired twice, or the writer was woken while it was held")
	}
	for o.take() != nil {
	}
	o.putMessages(0, vote()) // queued after the last take
	o.release(now)
	if !woken() {
		t.Fatal("the writer was not woken for data queued during the write")
	}
	if o.tryLockDirect(now+directWriteGap-1) || !woken() {
		t.Fatal("direct write on a busy connection, or the writer not woken")
	}
	if now += directWriteGap; !o.tryLockDirect(now) {
		t.Fatal("no direct write after the connection became idle")
	}
	o.rest = o.take() // simulate data that the sender could not write
	o.release(now)
	if !woken() || o.tryLockDirect(now+directWriteGap) || !woken() {
		t.Fatal("a partial write was not left to the writer")
	}
	if !o.tryLock() || o.take() == nil || o.take() != nil {
		t.Fatal("the writer does not get the rest")
	}
	o.release(now)
	o.putMessages(0, accepts(1, 2, 1, directWriteLimit))
	woken()
	if o.tryLockDirect(now+directWriteGap) || !woken() {
		t.Fatal("the sender wrote a large message directly")
	}
}

// busyConn is a fake connection that completes every write immediately. During each write, it
// simulates another sender that queues more data.
type busyConn struct {
	syscall.RawConn
	sink   *os.File
	out    *outbox
	writes int
}

func (c *busyConn) Write(f func(fd uintptr) bool) error {
	f(c.sink.Fd())
	if c.writes++; c.writes < 10_000 {
		c.out.putMessages(0, accepts(1, 2, 1, 1000))
	}
	return nil
}

// TestDirectWriteEventuallyYieldsToWriterGoroutine checks that a caller of Send writes only a
// limited amount of data to the socket itself, and leaves the rest to the writer goroutine. The
// limit must apply even if writes never block and other callers keep queuing data.
func TestDirectWriteEventuallyYieldsToWriterGoroutine(t *testing.T) {
	sink, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer sink.Close()
	busy := &busyConn{sink: sink, out: newOutbox(1<<20, false)}
	d := &direct{raw: busy}
	d.once = d.try
	s := &session{p: &peer{t: &Transport{start: time.Now().Add(-time.Second)}}, c: &conn{direct: d}, out: busy.out}
	s.out.putMessages(0, vote())
	s.flush()
	if most := directWriteLimit/1000 + 2; busy.writes == 0 || busy.writes > most {
		t.Errorf("a sender wrote %d times, want %d at most", busy.writes, most)
	}
	select {
	case <-s.out.wake:
	default:
		t.Error("the writer was not woken for the rest")
	}
}

// TestDirectAndQueuedWritesKeepOrder sends small and large messages, some of them delayed, with
// occasional idle periods, and checks that they arrive in order.
func TestDirectAndQueuedWritesKeepOrder(t *testing.T) {
	rng := rand.New(rand.NewPCG(testenv.Seed(t, 1), 1))
	rec := newRecorder()
	var nodes [2]*Transport
	for i := range nodes {
		opt := options(t, paxos.NodeID(i+1))
		opt.Credentials, opt.Insecure = nil, true
		tr, err := New(opt)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { tr.Close() })
		if err := tr.Start(rec); err != nil {
			t.Fatal(err)
		}
		nodes[i] = tr
	}
	one := &node{Transport: nodes[0]}
	one.SetPeers([]Peer{{ID: 2, Addr: nodes[1].Addr().String()}})
	waitPeer(t, one, 2, func(s PeerStatus) bool { return s.Connected })
	next := paxos.Instance(1)
	for range 300 {
		n := 1 + rng.IntN(5)
		for i := range n {
			m := accepts(1, 2, 1, rng.IntN(40<<10))
			m[0].First = next + paxos.Instance(i)
			if rng.IntN(8) == 0 {
				one.SendLater(2, 0, m)
			} else {
				one.Send(2, 0, m)
			}
		}
		for _, m := range rec.messages(t, n) { // once all have arrived, the connection is idle
			if m.First != next {
				t.Fatalf("message %d came, want %d", m.First, next)
			}
			next++
		}
	}
}
