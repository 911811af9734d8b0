package netlab

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Shape is the traffic shaping of a link in one direction. The zero Shape has no effect.
type Shape struct {
	Delay time.Duration // added to each packet
	Rate  int           // bytes per second; 0 means no limit
	Loss  float64       // fraction of packets that are dropped, 0 to 1
}

// The limits of a shaped link.
const (
	frameSize     = 1 << 16         // buffer size in bytes; larger than any frame
	backlog       = 4096            // frames in flight per direction; more are dropped
	maxQueueDelay = 2 * time.Second // frames that would queue longer on a rate-limited link are dropped
)

// relay shapes a node's link by forwarding frames between the node's veth interface and the peer
// bridge. It works in user space, because the kernel's queueing disciplines are not available on
// every machine.
type relay struct {
	veth, bridge *os.File // veth is a packet socket on the node's veth interface; bridge is the TAP device that replaces that interface on the bridge
	out, in      lane     // traffic from the node, and traffic to the node
	done         sync.WaitGroup
	closing      atomic.Bool
}

// ShapeLink applies latency, a bandwidth limit or packet loss to a node's outgoing and incoming
// peer traffic. Passing the zero Shape for both directions removes the shaping. It is independent
// of SetPeerLink and SetPath.
func (lab *Lab) ShapeLink(i int, out, in Shape) error {
	r := lab.relays[i]
	if out == (Shape{}) && in == (Shape{}) {
		return lab.removeRelay(i)
	}
	if r == nil {
		var err error
		if r, err = lab.addRelay(i); err != nil {
			return fmt.Errorf("shape link of node %d: %w", i, err)
		}
		lab.relays[i] = r
		r.forward(&r.out, r.veth, r.bridge)
		r.forward(&r.in, r.bridge, r.veth)
	}
	r.out.shape.Store(&out)
	r.in.shape.Store(&in)
	return nil
}

// addRelay detaches the node's veth from the bridge and attaches a TAP device instead.
func (lab *Lab) addRelay(i int) (*relay, error) {
	// The relay forwards each frame unchanged from user space. Turn off the offloads, so that the
	// kernel splits large packets and computes their checksums before the relay reads them.
	if err := lab.Within(i, func() error { return disableOffloads("ethp") }); err != nil {
		return nil, err
	}
	veth, err := netlink.LinkByName(lab.linkName(i, "p"))
	if err != nil {
		return nil, err
	}
	bridge, err := netlink.LinkByName(lab.tag + "p")
	if err != nil {
		return nil, err
	}
	r := &relay{}
	if r.bridge, err = openTAP(lab.linkName(i, "t"), bridge); err != nil {
		return nil, err
	}
	if r.veth, err = packetSocket(veth.Attrs().Index); err != nil {
		return nil, errors.Join(err, r.bridge.Close())
	}
	if err := netlink.LinkSetNoMaster(veth); err != nil {
		return nil, errors.Join(fmt.Errorf("detach link from bridge: %w", err), r.bridge.Close(), r.veth.Close())
	}
	return r, nil
}

// removeRelay attaches the veth to the bridge again.
func (lab *Lab) removeRelay(i int) error {
	r := lab.relays[i]
	if r == nil {
		return nil
	}
	delete(lab.relays, i)
	r.closing.Store(true)
	err := errors.Join(r.bridge.Close(), r.veth.Close())
	r.done.Wait()
	veth, lerr := netlink.LinkByName(lab.linkName(i, "p"))
	if lerr == nil {
		var br netlink.Link
		if br, lerr = netlink.LinkByName(lab.tag + "p"); lerr == nil {
			lerr = netlink.LinkSetMaster(veth, br)
		}
	}
	if err = errors.Join(err, lerr); err != nil {
		return fmt.Errorf("restore link of node %d: %w", i, err)
	}
	return nil
}

// forward starts the two goroutines, a reader and a writer, that forward frames in one direction.
// They exit when the files are closed.
func (r *relay) forward(l *lane, from, to *os.File) {
	l.frames = make(chan frame, backlog)
	r.done.Go(func() {
		defer close(l.frames)
		buf := make([]byte, frameSize)
		for {
			n, err := from.Read(buf)
			if r.closing.Load() {
				return
			}
			if err == nil {
				l.push(buf[:n], time.Now())
			}
			// Keep reading after an error: it means that the link is down, and the link may come
			// back.
		}
	})
	r.done.Go(func() {
		for f := range l.frames {
			time.Sleep(time.Until(f.due))
			_, _ = to.Write(f.bytes) // an error is ignored: the frame is dropped if the link is down
		}
	})
}

// lane is one direction of a relay.
type lane struct {
	shape  atomic.Pointer[Shape]
	frames chan frame
	busy   time.Time // when the link finishes sending the earlier frames
	last   time.Time // delivery time of the newest frame; prevents reordering
}

type frame struct {
	due   time.Time
	bytes []byte
}

// push queues a frame for delivery, or drops it. The parameter now is the frame's arrival time.
func (l *lane) push(b []byte, now time.Time) {
	s := l.shape.Load()
	if s == nil {
		s = &Shape{}
	}
	due, ok := l.due(*s, len(b), now, rand.Float64())
	if !ok {
		return
	}
	select {
	case l.frames <- frame{due, append([]byte(nil), b...)}:
	default: // dropped: the queue is full
	}
}

// due returns a frame's delivery time, or false if the frame is dropped. The parameter chance is a
// random number from 0 to 1, which decides whether the frame is lost.
func (l *lane) due(s Shape, size int, now time.Time, chance float64) (time.Time, bool) {
	if chance < s.Loss {
		return now, false
	}
	if l.busy.Before(now) {
		l.busy = now
	}
	if s.Rate > 0 {
		if l.busy.Sub(now) > maxQueueDelay {
			return now, false
		}
		l.busy = l.busy.Add(time.Duration(size) * time.Second / time.Duration(s.Rate))
	}
	due := l.busy.Add(s.Delay)
	if due.Before(l.last) {
		due = l.last
	}
	l.last = due
	return due, true
}

// openTAP creates a TAP device on a bridge. Closing the file removes the device.
func openTAP(name string, bridge netlink.Link) (*os.File, error) {
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("open /dev/net/tun: %w", err)
	}
	req, err := unix.NewIfreq(name)
	if err == nil {
		req.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
		err = unix.IoctlIfreq(fd, unix.TUNSETIFF, req)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("make TAP device: %w", err), unix.Close(fd))
	}
	f := os.NewFile(uintptr(fd), name) // wrap the descriptor only now, because it cannot be polled before the TUNSETIFF ioctl
	tap, err := netlink.LinkByName(name)
	if err == nil {
		if err = netlink.LinkSetMaster(tap, bridge); err == nil {
			err = netlink.LinkSetUp(tap)
		}
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("put TAP device on the bridge: %w", err), f.Close())
	}
	return f, nil
}

// packetSocket opens a raw socket that reads and writes the frames of a link.
func packetSocket(index int) (*os.File, error) {
	const all = unix.ETH_P_ALL<<8&0xff00 | unix.ETH_P_ALL>>8 // in network order
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("open packet socket: %w", err)
	}
	err = unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_IGNORE_OUTGOING, 1)
	if err == nil {
		err = unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: all, Ifindex: index})
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open packet socket: %w", err), unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), "packet"), nil
}

// The commands of linux/ethtool.h that control hardware offloads.
const (
	ethtoolStxCsum = 0x17
	ethtoolSTSO    = 0x1f
	ethtoolSGSO    = 0x24
)

// disableOffloads turns off segmentation and checksum offloads for a link in the calling thread's
// namespace.
func disableOffloads(link string) error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("disable offloads: %w", err)
	}
	defer unix.Close(fd) //nolint:errcheck // no data was sent
	for _, cmd := range []uint32{ethtoolSTSO, ethtoolSGSO, ethtoolStxCsum} {
		value := struct{ cmd, data uint32 }{cmd: cmd}
		var req struct {
			name [unix.IFNAMSIZ]byte
			data unsafe.Pointer
			pad  [16]byte
		}
		copy(req.name[:], link)
		req.data = unsafe.Pointer(&value)
		if _, _, e := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.SIOCETHTOOL, uintptr(unsafe.Pointer(&req))); e != 0 {
			return fmt.Errorf("disable offloads of %s (ethtool command %#x): %w", link, cmd, e)
		}
	}
	return nil
}
