//go:build linux

// Package hostaddr adds a temporary IP address to one of this machine's Ethernet interfaces, and
// tells the network about it. It does not decide which machine should have the address.
//
// Invariants:
//
//   - The kernel removes the address unless it is renewed, so it never outlives a process that was
//     killed or is frozen.
//   - The address has the prefix /32 or /128, so it adds no route. It is marked as deprecated (its
//     preferred lifetime is zero), so it is not chosen as the source of outgoing connections.
//   - Find refuses an address that another program has configured on this machine.
package hostaddr

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/platform/hint"
)

// MaxLifetime is the longest lifetime that Add accepts. An existing address with a longer lifetime
// is therefore known to come from another program.
const MaxLifetime = time.Minute

// ErrNoNetwork means that an address belongs to none of this machine's networks.
var ErrNoNetwork = errors.New("it is outside the networks of this machine's Ethernet interfaces")

// Address is an IP address together with the local interface to which it can be added. Address
// values can be compared with ==.
type Address struct {
	ip    netip.Addr
	index int
	name  string
	mac   [6]byte
}

// Find selects the local interface for an IP address: the interface with the smallest directly
// connected network that contains the address. It fails if this process could not add the address
// to that interface. It changes nothing.
func Find(ip netip.Addr) (Address, error) {
	link, err := findLink(ip)
	if err != nil {
		return Address{}, err
	}
	if link.RawFlags&unix.IFF_RUNNING == 0 {
		return Address{}, hint.Add(fmt.Errorf("interface %s is down", link.Name), "check the interface and its cable")
	}
	return Address{ip, link.Index, link.Name, [6]byte(link.HardwareAddr)}, checkCapabilities()
}

// dumpAttempts limits how often the function dump rereads a kernel table that changed while it was
// being read.
const dumpAttempts = 5

// dump reads a kernel table, and reads it again if it has changed meanwhile.
func dump[T any](read func() ([]T, error)) (list []T, err error) {
	for range dumpAttempts {
		if list, err = read(); !errors.Is(err, netlink.ErrDumpInterrupted) {
			break
		}
	}
	return list, err
}

func checkCapabilities() error {
	var sets [2]unix.CapUserData
	if err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0]); err != nil {
		return fmt.Errorf("read capabilities: %w", err)
	}
	if needed := uint32(1<<unix.CAP_NET_ADMIN | 1<<unix.CAP_NET_RAW); sets[0].Effective&needed != needed {
		return hint.Add(errors.New("the process needs the capabilities CAP_NET_ADMIN and CAP_NET_RAW"),
			"grant both, as the packaged service does; after an upgrade of the package, run 'systemctl restart phxsql'")
	}
	return nil
}

func family(ip netip.Addr) int {
	if ip.Is4() {
		return unix.AF_INET
	}
	return unix.AF_INET6
}

func toAddr(ip net.IP) netip.Addr {
	a, _ := netip.AddrFromSlice(ip)
	return a.Unmap()
}

// String returns the name of the interface.
func (a Address) String() string { return a.name }

func (a Address) request() (netlink.Link, *netlink.Addr) {
	bits := a.ip.BitLen()
	return &netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: a.index, Name: a.name}},
		&netlink.Addr{IPNet: &net.IPNet{IP: a.ip.AsSlice(), Mask: net.CIDRMask(bits, bits)}}
}

// Add adds the address to the interface, or renews its lifetime. The lifetime is a whole number of
// seconds, up to MaxLifetime. The kernel usually removes the address within a quarter of a second
// after the lifetime has expired.
func (a Address) Add(lifetime time.Duration) error {
	if lifetime < time.Second || lifetime > MaxLifetime {
		return fmt.Errorf("add address to %s: the lifetime %v is out of range", a.name, lifetime)
	}
	link, addr := a.request()
	addr.ValidLft = int(lifetime / time.Second)
	if a.ip.Is6() {
		// Disable the kernel's duplicate address detection, which takes a second and does not
		// recover from a conflict. The Probe method detects duplicates instead.
		addr.Flags = unix.IFA_F_NODAD | unix.IFA_F_NOPREFIXROUTE
	}
	if err := netlink.AddrReplace(link, addr); err != nil {
		return fmt.Errorf("add address to %s: %w", a.name, err)
	}
	return nil
}

// Remove removes the address, if the interface has it.
func (a Address) Remove() error {
	if err := netlink.AddrDel(a.request()); err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) && !errors.Is(err, unix.ENODEV) {
		return fmt.Errorf("remove address from %s: %w", a.name, err)
	}
	return nil
}

// InUse reports whether this machine has a TCP connection on the address, including a recently
// closed one. If in doubt, it reports true.
func (a Address) InUse() bool {
	for _, f := range []uint8{unix.AF_INET, unix.AF_INET6} { // an IPv6 socket also accepts IPv4 connections
		sockets, err := dump(func() ([]*netlink.Socket, error) { return netlink.SocketDiagTCP(f) })
		if err != nil {
			return true
		}
		for _, s := range sockets {
			if s.State != netlink.TCP_LISTEN && toAddr(s.ID.Source) == a.ip {
				return true
			}
		}
	}
	return false
}

// Listen listens on a TCP address, even if this machine does not have the IP address yet.
func Listen(ctx context.Context, addr netip.AddrPort) (net.Listener, error) {
	c := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) error {
		var set error
		err := raw.Control(func(fd uintptr) { set = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_FREEBIND, 1) })
		return errors.Join(err, set)
	}}
	c.SetMultipathTCP(false) // some kernels do not support IP_FREEBIND on a Multipath TCP socket
	return c.Listen(ctx, "tcp", addr.String())
}
