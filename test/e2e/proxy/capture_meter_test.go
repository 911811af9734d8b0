package proxy

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net/netip"
	"os"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// capture searches the IP packets that arrive in the network namespaces of a cluster's nodes.
type capture struct {
	markers []string
	nodes   map[netip.Addr]int // the IDs by address
	ports   map[uint16]string  // the names of the nodes' ports
	sockets []*os.File
	readers sync.WaitGroup

	mu          sync.Mutex
	crossed     map[string]int  // the bytes between nodes, by the name of the port
	leaks       map[string]bool // describes the markers between nodes
	fromClients map[string]bool // the markers that clients have sent
}

func startCapture(t *testing.T, nodes drill.Nodes, markers ...string) *capture {
	c := &capture{
		markers: markers, nodes: map[netip.Addr]int{}, ports: map[uint16]string{},
		crossed: map[string]int{}, leaks: map[string]bool{}, fromClients: map[string]bool{},
	}
	for _, n := range nodes {
		for name, addr := range map[string]string{"rw": n.RW, "ro": n.RO, "split": n.Split, "peer": n.Peer, "admin": n.Admin} {
			a := netip.MustParseAddrPort(addr)
			c.nodes[a.Addr()], c.ports[a.Port()] = n.ID, name
		}
	}
	t.Cleanup(c.close)
	for _, n := range nodes {
		var socket *os.File
		fixture.NoError(t, n.InNamespace(func() (err error) {
			socket, err = openPacketSocket()
			return err
		}))
		c.sockets = append(c.sockets, socket)
		c.readers.Go(func() {
			packet := make([]byte, 1<<20)
			for size, err := socket.Read(packet); err == nil; size, err = socket.Read(packet) {
				c.examine(n.ID, packet[:size])
			}
		})
	}
	return c
}

func openPacketSocket() (*os.File, error) {
	protocol := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_IP))
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, int(protocol))
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), "capture"), unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 256<<20) // holds a whole clone
}

func (c *capture) examine(receiver int, packet []byte) {
	source := netip.AddrFrom4([4]byte(packet[12:16]))
	sender, fromNode := c.nodes[source]
	if source.IsLoopback() || sender == receiver {
		return
	}
	segment := packet[4*(packet[0]&0x0f):]
	port := "other"
	if packet[9] == unix.IPPROTO_TCP {
		port = c.ports[binary.BigEndian.Uint16(segment)] + c.ports[binary.BigEndian.Uint16(segment[2:])]
		segment = segment[4*(segment[12]>>4):]
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if fromNode {
		c.crossed[port] += len(segment)
	}
	for _, marker := range c.markers {
		switch {
		case !bytes.Contains(segment, []byte(marker)):
		case fromNode:
			c.leaks[fmt.Sprintf("%s on the port %q", marker, port)] = true
		default:
			c.fromClients[marker] = true
		}
	}
}

// stop ends the capture once it has examined all packets so far, and fails the test if the kernel has dropped any.
func (c *capture) stop(t *testing.T) {
	for _, socket := range c.sockets {
		raw, err := socket.SyscallConn()
		fixture.NoError(t, err)
		testenv.Eventually(t, "the end of the captured packets", func() bool {
			waiting := 1
			fixture.NoError(t, raw.Control(func(fd uintptr) { waiting, err = unix.IoctlGetInt(int(fd), unix.SIOCINQ) }))
			return err == nil && waiting == 0
		})
		fixture.NoError(t, raw.Control(func(fd uintptr) {
			if stats, err := unix.GetsockoptTpacketStats(int(fd), unix.SOL_PACKET, unix.PACKET_STATISTICS); err != nil || stats.Drops > 0 {
				t.Errorf("the capture is incomplete: %+v, %v", stats, err)
			}
		}))
	}
	c.close()
}

func (c *capture) close() {
	for _, socket := range c.sockets {
		_ = socket.Close()
	}
	c.readers.Wait()
}
