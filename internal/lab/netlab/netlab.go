// Package netlab builds test networks on this machine. Each node gets a kernel namespace, with
// links that can be partitioned or given latency, a bandwidth limit and packet loss. The package
// needs root, and no traffic leaves the machine. Each test network (Lab) has a unique slot number,
// and is isolated from the others. If a process is killed before it closes its Lab, the next Lab
// with the same slot number removes the leftover namespaces and links.
package netlab

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"runtime"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// Lab is a virtual network with one network namespace per node. Each namespace has one veth
// interface in the peer network and one in the client network. The process that created the lab is
// also on the client network. Nodes are numbered from 1.
type Lab struct {
	slot  io.Closer // lock on the lab's slot number, held for the lifetime of the lab
	tag   string    // prefix of all link and namespace names, unique on this machine
	nets  [2]string // first three octets of the peer and client networks
	home  netns.NsHandle
	nodes []netns.NsHandle
	// relays forward the frames of shaped links, by node.
	relays map[int]*relay
	// blocked is set once a port has been blocked.
	blocked bool
}

// maxSlots is the maximum number of labs on one machine.
const maxSlots = 1 << 14

// networks returns the peer and client networks for a lab's slot number. They are in a rarely used
// private address range.
func networks(slot int) [2]string {
	net := func(n int) string { return fmt.Sprintf("10.%d.%d", 128+n>>8, n&255) } // 10.128.0.0 to 10.255.255.0
	return [2]string{net(2 * slot), net(2*slot + 1)}
}

// acquireSlot claims a slot number that no other lab on this machine uses, and returns it with its
// lock. The lock is an abstract Unix socket, which the kernel releases when the process exits.
func acquireSlot() (int, io.Closer, error) {
	first := os.Getpid() % maxSlots
	for i := range maxSlots {
		slot := (first + i) % maxSlots
		l, err := net.Listen("unix", fmt.Sprintf("@phxsql-netlab-%d", slot))
		if err == nil {
			return slot, l, nil
		}
		if !errors.Is(err, unix.EADDRINUSE) {
			return 0, nil, fmt.Errorf("acquire a slot: %w", err)
		}
	}
	return 0, nil, fmt.Errorf("acquire a slot: all %d are taken", maxSlots)
}

// PeerAddr returns a node's IP address in the peer network.
func (lab *Lab) PeerAddr(i int) string { return fmt.Sprintf("%s.%d", lab.nets[0], i) }

// ClientAddr returns a node's IP address in the client network.
func (lab *Lab) ClientAddr(i int) string { return fmt.Sprintf("%s.%d", lab.nets[1], i) }

func (lab *Lab) name(i int) string { return fmt.Sprintf("%s-%d", lab.tag, i) }

// New creates a lab with the given number of nodes. It requires root.
func New(nodes int) (*Lab, error) {
	if os.Geteuid() != 0 {
		return nil, errors.New("create network namespaces: root is required")
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	home, err := netns.Get()
	if err != nil {
		return nil, fmt.Errorf("make network namespaces: %w", err)
	}
	slot, held, err := acquireSlot()
	if err != nil {
		_ = home.Close()
		return nil, fmt.Errorf("make network namespaces: %w", err)
	}
	lab := &Lab{slot: held, tag: fmt.Sprintf("phx%d", slot), nets: networks(slot), home: home, relays: map[int]*relay{}}
	lab.sweep(maxNodes)
	if err := lab.build(nodes); err != nil {
		lab.Close()
		return nil, fmt.Errorf("make network namespaces: %w", err)
	}
	return lab, nil
}

// maxNodes is the maximum number of nodes in a lab.
const maxNodes = 9

func (lab *Lab) build(nodes int) error {
	if nodes > maxNodes {
		return fmt.Errorf("there can be no more than %d nodes", maxNodes)
	}
	for _, b := range []string{"p", "c"} {
		br := &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: lab.tag + b}}
		if err := netlink.LinkAdd(br); err != nil {
			return fmt.Errorf("add bridge: %w", err)
		}
		if err := netlink.LinkSetUp(br); err != nil {
			return fmt.Errorf("start bridge: %w", err)
		}
		if b == "c" {
			if err := addAddr(br, lab.ClientAddr(Client)+"/24"); err != nil {
				return err
			}
		}
	}
	for i := 1; i <= nodes; i++ {
		if err := lab.addNode(i); err != nil {
			return fmt.Errorf("node %d: %w", i, err)
		}
	}
	return nil
}

func addAddr(l netlink.Link, cidr string) error {
	a, err := netlink.ParseAddr(cidr)
	if err != nil {
		return err
	}
	if err := netlink.AddrAdd(l, a); err != nil {
		return fmt.Errorf("add address %s: %w", cidr, err)
	}
	return nil
}

// addNode creates a node's network namespace and its two veth interfaces. The calling thread enters
// the new namespace temporarily, and is back in the original one afterward.
func (lab *Lab) addNode(i int) error {
	ns, err := netns.NewNamed(lab.name(i)) // also moves this thread into the new namespace
	if err != nil {
		return err
	}
	lab.nodes = append(lab.nodes, ns)
	if err := netns.Set(lab.home); err != nil {
		return err
	}
	for _, b := range []string{"p", "c"} {
		if err := lab.addVeth(ns, i, b); err != nil {
			return err
		}
	}
	if err := netns.Set(ns); err != nil {
		return err
	}
	defer netns.Set(lab.home) //nolint:errcheck // returns to the namespace that the thread came from
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		return err
	}
	if err := netlink.LinkSetUp(lo); err != nil {
		return err
	}
	for b, addr := range map[string]string{"p": lab.PeerAddr(i), "c": lab.ClientAddr(i)} {
		l, err := netlink.LinkByName("eth" + b)
		if err != nil {
			return err
		}
		if err := addAddr(l, addr+"/24"); err != nil {
			return err
		}
		if err := netlink.LinkSetUp(l); err != nil {
			return err
		}
	}
	return nil
}

func (lab *Lab) linkName(i int, b string) string { return fmt.Sprintf("%s%s%d", lab.tag, b, i) }

func (lab *Lab) addVeth(ns netns.NsHandle, i int, b string) error {
	veth := &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: lab.linkName(i, b)}, PeerName: "eth" + b, PeerNamespace: netlink.NsFd(int(ns))}
	if err := netlink.LinkAdd(veth); err != nil {
		return fmt.Errorf("add link: %w", err)
	}
	br, err := netlink.LinkByName(lab.tag + b)
	if err != nil {
		return err
	}
	if err := netlink.LinkSetMaster(veth, br); err != nil {
		return fmt.Errorf("join bridge: %w", err)
	}
	return netlink.LinkSetUp(veth)
}

// SetPeerLink takes a node's link to the peer network down or up. Packets are dropped silently, as
// when a cable is unplugged.
func (lab *Lab) SetPeerLink(i int, up bool) error {
	l, err := netlink.LinkByName(lab.linkName(i, "p"))
	if err != nil {
		return fmt.Errorf("find link of node %d: %w", i, err)
	}
	if up {
		return netlink.LinkSetUp(l)
	}
	return netlink.LinkSetDown(l)
}

// blackholeMAC is an address that no link has, so frames sent to it are lost.
var blackholeMAC = net.HardwareAddr{0x02, 0, 0, 0, 0, 0xee}

// SetPath blocks or restores the path from one node to another in the peer network, in that
// direction only. Packets are dropped silently. It is independent of SetPeerLink.
func (lab *Lab) SetPath(from, to int, open bool) error {
	h, err := netlink.NewHandleAt(lab.nodes[from-1], unix.NETLINK_ROUTE)
	if err != nil {
		return fmt.Errorf("enter network of node %d: %w", from, err)
	}
	defer h.Close()
	l, err := h.LinkByName("ethp")
	if err != nil {
		return fmt.Errorf("find link of node %d: %w", from, err)
	}
	peer := &netlink.Neigh{LinkIndex: l.Attrs().Index, Family: unix.AF_INET, IP: net.ParseIP(lab.PeerAddr(to)),
		State: netlink.NUD_PERMANENT, HardwareAddr: blackholeMAC}
	if !open {
		if err := h.NeighSet(peer); err != nil {
			return fmt.Errorf("cut node %d from node %d: %w", from, to, err)
		}
		return nil
	}
	if err := h.NeighDel(peer); err != nil && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("restore the path from node %d to node %d: %w", from, to, err)
	}
	return nil
}

// Heal restores all links, paths and ports.
func (lab *Lab) Heal() error {
	errs := []error{lab.UnblockPorts()}
	for i := range lab.nodes {
		errs = append(errs, lab.removeRelay(i+1), lab.SetPeerLink(i+1, true))
		for j := range lab.nodes {
			if i != j {
				errs = append(errs, lab.SetPath(i+1, j+1, true))
			}
		}
	}
	return errors.Join(errs...)
}

// Within calls the given function inside a node's network namespace. A process that the function
// starts stays in that namespace.
func (lab *Lab) Within(i int, start func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := netns.Set(lab.nodes[i-1]); err != nil {
		return fmt.Errorf("enter namespace of node %d: %w", i, err)
	}
	defer netns.Set(lab.home) //nolint:errcheck // returns to the namespace that the thread came from
	return start()
}

// Close removes all of the lab's namespaces and links.
func (lab *Lab) Close() {
	for i := range lab.nodes {
		_ = lab.removeRelay(i + 1) // an error does not matter, because the link is deleted next
	}
	for _, ns := range lab.nodes {
		_ = ns.Close()
	}
	lab.sweep(len(lab.nodes))
	_ = lab.home.Close()
	lab.slot.Close()
}

// sweep deletes the lab's namespaces and links. Deleting a namespace removes its veth interfaces
// only asynchronously, and the next lab needs the interface names. Therefore, sweep also deletes
// the interfaces explicitly.
func (lab *Lab) sweep(nodes int) {
	names := []string{lab.tag + "p", lab.tag + "c"}
	for i := 1; i <= nodes; i++ {
		names = append(names, lab.linkName(i, "p"), lab.linkName(i, "c"))
		_ = netns.DeleteNamed(lab.name(i)) // the namespace may not exist
	}
	for _, name := range names {
		if l, err := netlink.LinkByName(name); err == nil {
			_ = netlink.LinkDel(l)
		}
	}
}
