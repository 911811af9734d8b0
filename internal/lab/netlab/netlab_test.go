package netlab

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// peers are two nodes that send each other datagrams.
type peers struct {
	lab    *Lab
	conns  [3]net.PacketConn // indexed by node number
	addrs  [3]net.Addr
	probes int // number of calls to the reaches method so far
}

func newPeers(t *testing.T) *peers {
	t.Helper()
	testenv.NotShort(t)
	if os.Geteuid() != 0 {
		t.Skip("network namespaces need root")
	}
	lab, err := New(2)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(lab.Close)
	p := &peers{lab: lab}
	for i := 1; i <= 2; i++ {
		err := lab.Within(i, func() (err error) {
			p.conns[i], err = net.ListenPacket("udp4", lab.PeerAddr(i)+":0")
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { p.conns[i].Close() })
		p.addrs[i] = p.conns[i].LocalAddr()
	}
	return p
}

// reaches resends a datagram until it arrives or the timeout expires, and reports whether it
// arrived. Datagrams still in flight from earlier calls are ignored.
func (p *peers) reaches(t *testing.T, from, to int, timeout time.Duration) bool {
	t.Helper()
	p.probes++
	mark := fmt.Appendf(nil, "%08d", p.probes)
	buf := make([]byte, len(mark))
	for end := time.Now().Add(timeout); time.Now().Before(end); {
		if _, err := p.conns[from].WriteTo(mark, p.addrs[to]); err != nil {
			t.Logf("send: %v", err) // sending can fail, for example after a failed ARP lookup; the loop retries
		}
		if err := p.conns[to].SetReadDeadline(time.Now().Add(50 * time.Millisecond)); err != nil {
			t.Fatal(err)
		}
		for {
			n, _, err := p.conns[to].ReadFrom(buf)
			if err != nil {
				break
			}
			if bytes.Equal(buf[:n], mark) {
				return true
			}
		}
	}
	return false
}

// dropTimeout is how long a test waits to confirm that nothing arrives. deliveryTimeout is how long
// a delivery may take.
const dropTimeout, deliveryTimeout = 300 * time.Millisecond, 30 * time.Second

func TestTrafficCanBeBlockedInOneDirection(t *testing.T) {
	p := newPeers(t)
	both := func(when string) {
		if !p.reaches(t, 1, 2, deliveryTimeout) || !p.reaches(t, 2, 1, deliveryTimeout) {
			t.Fatalf("%s: not everything arrives", when)
		}
	}
	both("at first")
	if err := p.lab.SetPath(1, 2, false); err != nil {
		t.Fatal(err)
	}
	if p.reaches(t, 1, 2, dropTimeout) {
		t.Error("a packet arrived on the blocked path")
	}
	if !p.reaches(t, 2, 1, deliveryTimeout) {
		t.Error("nothing arrived on the reverse path")
	}
	if err := p.lab.SetPath(1, 2, true); err != nil {
		t.Fatal(err)
	}
	both("after the way was restored")
	if err := p.lab.SetPath(1, 2, true); err != nil {
		t.Errorf("restoring an open path: %v", err)
	}
	if err := p.lab.SetPeerLink(1, false); err != nil {
		t.Fatal(err)
	}
	if err := p.lab.SetPath(2, 1, false); err != nil {
		t.Fatal(err)
	}
	if err := p.lab.Heal(); err != nil {
		t.Fatal(err)
	}
	both("after all was healed")
}

func TestSimulatedNetworksAreIsolatedFromEachOther(t *testing.T) {
	a, b := newPeers(t), newPeers(t)
	if a.lab.PeerAddr(1) == b.lab.PeerAddr(1) || a.lab.ClientAddr(1) == b.lab.ClientAddr(1) {
		t.Error("two labs have one address")
	}
	if err := a.lab.SetPeerLink(1, false); err != nil {
		t.Fatal(err)
	}
	if !b.reaches(t, 1, 2, deliveryTimeout) || !b.reaches(t, 2, 1, deliveryTimeout) {
		t.Error("a lab is broken by what happens to another")
	}
}

func TestLeftoversOfKilledProcessAreRemoved(t *testing.T) {
	testenv.NotShort(t)
	if os.Geteuid() != 0 {
		t.Skip("network namespaces need root")
	}
	dead, err := New(3)
	if err != nil {
		t.Fatal(err)
	}
	dead.slot.Close() // release only the slot lock, as the kernel does when a process exits
	next, err := New(2)
	if err != nil {
		dead.Close()
		t.Fatal(err)
	}
	t.Cleanup(next.Close)
	if next.tag != dead.tag {
		t.Fatalf("slot %s was not reused; got %s", dead.tag, next.tag)
	}
	if err := next.Within(2, func() error { return nil }); err != nil {
		t.Error(err)
	}
	if err := dead.Within(3, func() error { return nil }); err != nil {
		t.Error(err) // the call must succeed, because the dead lab's namespace handle is still open
	}
	if _, err := os.Stat("/run/netns/" + next.name(3)); !os.IsNotExist(err) {
		t.Errorf("the third namespace of the old lab still exists: %v", err)
	}
}

func TestLinkShapingDeterminesWhenFramesArrive(t *testing.T) {
	begin := time.Unix(100, 0)
	ms := time.Millisecond
	for _, c := range []struct {
		name  string
		shape Shape
		sizes []int
		want  []time.Duration // expected delivery time of each frame; 0 means that it is dropped
	}{
		{"slow", Shape{Delay: 50 * ms}, []int{100, 100}, []time.Duration{50 * ms, 50 * ms}},
		{"thin", Shape{Rate: 1000}, []int{100, 200}, []time.Duration{100 * ms, 300 * ms}},
		{"both", Shape{Delay: 50 * ms, Rate: 1000}, []int{100, 200}, []time.Duration{150 * ms, 350 * ms}},
		{"too thin", Shape{Rate: 100}, []int{250, 10}, []time.Duration{2500 * ms, 0}},
		{"lossy", Shape{Loss: 0.6}, []int{1}, []time.Duration{0}},
		{"hardly lossy", Shape{Loss: 0.4}, []int{1}, []time.Duration{1}},
	} {
		var l lane
		for i, size := range c.sizes {
			due, ok := l.due(c.shape, size, begin, 0.5)
			if got := due.Sub(begin); ok != (c.want[i] > 0) || (ok && c.want[i] > 1 && got != c.want[i]) {
				t.Errorf("%s: frame %d is due after %v (%v), want %v", c.name, i, got, ok, c.want[i])
			}
		}
	}
	var l lane
	first, _ := l.due(Shape{Delay: time.Second}, 1, begin, 0.5)
	if next, _ := l.due(Shape{}, 1, begin.Add(ms), 0.5); next.Before(first) {
		t.Error("a frame overtakes one that came before, when the link becomes fast")
	}
}

func TestShapedLinkDelaysAndDropsPackets(t *testing.T) {
	testenv.OnlyFull(t)
	p := newPeers(t)
	if !p.reaches(t, 1, 2, deliveryTimeout) || !p.reaches(t, 2, 1, deliveryTimeout) {
		t.Fatal("at first: not everything arrives")
	}
	const delay = 400 * time.Millisecond
	if err := p.lab.ShapeLink(1, Shape{Delay: delay}, Shape{}); err != nil {
		t.Fatal(err)
	}
	begin := time.Now()
	if !p.reaches(t, 1, 2, deliveryTimeout) {
		t.Fatal("nothing arrives on the slow path")
	}
	if took := time.Since(begin); took < delay {
		t.Errorf("a packet took %v on a path with a delay of %v", took, delay)
	}
	// Also test TCP, because it uses segmentation and checksum offloads where they are available.
	p.stream(t, 1, 2)
	p.stream(t, 2, 1)
	if err := p.lab.ShapeLink(1, Shape{Loss: 1}, Shape{}); err != nil {
		t.Fatal(err)
	}
	if p.reaches(t, 1, 2, dropTimeout) {
		t.Error("a packet arrived on a path with total loss")
	}
	if err := p.lab.Heal(); err != nil {
		t.Fatal(err)
	}
	if !p.reaches(t, 1, 2, deliveryTimeout) || !p.reaches(t, 2, 1, deliveryTimeout) {
		t.Error("after all was healed: not everything arrives")
	}
	p.stream(t, 1, 2)
}

// stream sends 2 MiB over TCP and checks that it arrives intact.
func (p *peers) stream(t *testing.T, from, to int) {
	t.Helper()
	var l net.Listener
	if err := p.lab.Within(to, func() (err error) {
		l, err = net.Listen("tcp", p.lab.PeerAddr(to)+":0")
		return err
	}); err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	sent := make([]byte, 2<<20)
	rand.NewChaCha8([32]byte{1}).Read(sent)
	failed := make(chan error, 1)
	go func() {
		failed <- p.lab.Within(from, func() error {
			c, err := net.DialTimeout("tcp", l.Addr().String(), deliveryTimeout)
			if err != nil {
				return err
			}
			defer c.Close()
			_, err = c.Write(sent)
			return err
		})
	}()
	l.(*net.TCPListener).SetDeadline(time.Now().Add(deliveryTimeout))
	c, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(deliveryTimeout))
	got, err := io.ReadAll(c)
	if err != nil || !bytes.Equal(got, sent) {
		t.Errorf("from %d to %d: %d of %d bytes arrived: %v", from, to, len(got), len(sent), err)
	}
	if err := <-failed; err != nil {
		t.Error(err)
	}
}
