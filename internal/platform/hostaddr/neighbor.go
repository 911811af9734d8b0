//go:build linux

package hostaddr

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// The Probe method sends probeCount requests, and waits for the duration probeInterval after each
// request.
const (
	probeCount    = 3
	probeInterval = 40 * time.Millisecond
)

// Announce tells the other machines of the network that the address is now on this interface. It
// sends a gratuitous ARP request, or an unsolicited neighbor advertisement.
func (a Address) Announce() error {
	fd, err := a.open()
	if err != nil {
		return err
	}
	defer unix.Close(fd) //nolint:errcheck // nothing is buffered
	if a.ip.Is4() {
		return a.send(fd, a.arpRequest(a.ip), netip.Addr{})
	}
	return a.send(fd, a.neighborMessage(neighborAdvertisement, overrideFlag, targetLinkOption), netip.IPv6LinkLocalAllNodes())
}

// Probe returns the MAC address of another machine that has the IP address, or nil if none
// responds. It does not change the entries for that IP address in other machines' ARP or neighbor
// caches.
func (a Address) Probe() (net.HardwareAddr, error) {
	fd, err := a.open()
	if err != nil {
		return nil, err
	}
	defer unix.Close(fd) //nolint:errcheck // nothing is buffered
	for range probeCount {
		if a.ip.Is4() {
			err = a.send(fd, a.arpRequest(netip.IPv4Unspecified()), netip.Addr{})
		} else {
			err = a.send(fd, a.neighborMessage(neighborSolicitation, 0, sourceLinkOption), solicitedNode(a.ip))
		}
		if err != nil {
			return nil, err
		}
		if owner, err := a.awaitOwner(fd); owner != nil || err != nil {
			return owner, err
		}
	}
	return nil, nil
}

// awaitOwner waits up to probeInterval for a packet that shows that another machine has the IP
// address. It returns that machine's MAC address, or nil if no such packet arrives.
func (a Address) awaitOwner(fd int) (net.HardwareAddr, error) {
	buf := make([]byte, 256)
	for end := time.Now().Add(probeInterval); ; {
		left := time.Until(end)
		n, err := unix.Read(fd, buf)
		switch {
		case err == nil:
			if owner := ownerOf(a.ip, buf[:n]); owner != nil && !isLocal(owner) {
				return owner, nil
			}
		case !errors.Is(err, unix.EAGAIN):
			return nil, fmt.Errorf("receive on %s: %w", a.name, err)
		case left > 0:
			_, _ = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, int(left.Milliseconds())+1) // Read reports any error
			continue
		}
		if left <= 0 {
			return nil, nil
		}
	}
}

// isLocal reports whether a MAC address is one of this machine's. Probe must ignore responses from
// this machine itself: if a machine has two interfaces in one network, each responds to the
// requests of the other.
func isLocal(mac net.HardwareAddr) bool {
	list, _ := net.Interfaces() // after an error, the address counts as another machine's
	return slices.ContainsFunc(list, func(i net.Interface) bool { return bytes.Equal(i.HardwareAddr, mac) })
}

// open returns a nonblocking socket for ARP or ICMPv6 on the interface.
func (a Address) open() (int, error) {
	const flags = unix.SOCK_CLOEXEC | unix.SOCK_NONBLOCK
	domain := unix.AF_PACKET
	kind := unix.SOCK_DGRAM
	protocol := 0
	if a.ip.Is6() {
		domain = unix.AF_INET6
		kind = unix.SOCK_RAW
		protocol = unix.IPPROTO_ICMPV6
	}
	fd, err := unix.Socket(domain, kind|flags, protocol)
	if err != nil {
		return 0, fmt.Errorf("open a raw socket: %w", err)
	}
	if a.ip.Is4() {
		err = unix.Bind(fd, a.broadcast())
	} else {
		err = errors.Join(unix.BindToDevice(fd, a.name),
			unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_MULTICAST_HOPS, neighborHopLimit),
			unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_MULTICAST_LOOP, 0))
	}
	if err != nil {
		_ = unix.Close(fd)
		return 0, fmt.Errorf("bind a raw socket to %s: %w", a.name, err)
	}
	return fd, nil
}

// send sends a packet to an IPv6 multicast group or, if group is the zero value, as an ARP broadcast.
func (a Address) send(fd int, packet []byte, group netip.Addr) error {
	var to unix.Sockaddr = a.broadcast()
	if group.IsValid() {
		to = &unix.SockaddrInet6{Addr: group.As16(), ZoneId: uint32(a.index)}
	}
	if err := unix.Sendto(fd, packet, 0, to); err != nil {
		return fmt.Errorf("send on %s: %w", a.name, err)
	}
	return nil
}

func (a Address) broadcast() *unix.SockaddrLinklayer {
	protocol := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_ARP))
	return &unix.SockaddrLinklayer{Protocol: protocol, Ifindex: a.index, Halen: 6, Addr: [8]byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}}
}

// arpHeader begins an ARP packet for IPv4 over Ethernet (RFC 826):
//
//	| header 6 | operation 2 | sender MAC 6 | sender IP 4 | target MAC 6 | target IP 4 |
const (
	arpHeader = "\x00\x01\x08\x00\x06\x04"
	arpSize   = 28
)

// arpRequest returns an ARP request for the IP address a.ip. The sender is 0.0.0.0 in a probe, and
// a.ip in an announcement (RFC 5227).
func (a Address) arpRequest(sender netip.Addr) []byte {
	return slices.Concat([]byte(arpHeader), []byte{0, 1}, a.mac[:], sender.AsSlice(), make([]byte, 6), a.ip.AsSlice())
}

// These are the constants of IPv6 neighbor discovery (RFC 4861). A message has the following
// fields, with their sizes in bytes. The kernel fills in the checksum.
//
//	| type 1 | code 1 | checksum 2 | flags 4 | target IP 16 | option type 1 | option length 1 | MAC 6 |
const (
	neighborSolicitation  = 135
	neighborAdvertisement = 136
	overrideFlag          = 0x20
	sourceLinkOption      = 1
	targetLinkOption      = 2
	neighborSize          = 24 // without options
	neighborHopLimit      = 255
)

func (a Address) neighborMessage(kind, flags, option byte) []byte {
	return slices.Concat([]byte{kind, 0, 0, 0, flags, 0, 0, 0}, a.ip.AsSlice(), []byte{option, 1}, a.mac[:])
}

// solicitedNode returns the solicited-node multicast group of an IPv6 address. Any machine that has
// the address is a member of that group.
func solicitedNode(ip netip.Addr) netip.Addr {
	b := ip.As16()
	return netip.AddrFrom16([16]byte{0: 0xff, 1: 0x02, 11: 0x01, 12: 0xff, 13: b[13], 14: b[14], 15: b[15]})
}

// ownerOf returns the MAC address of the machine that has ip, according to an ARP packet or a
// neighbor advertisement. It returns nil if the packet does not say who has ip.
func ownerOf(ip netip.Addr, p []byte) net.HardwareAddr {
	if ip.Is4() {
		if len(p) < arpSize || !bytes.HasPrefix(p, []byte(arpHeader)) || toAddr(p[14:18]) != ip {
			return nil
		}
		return p[8:14]
	}
	if len(p) < neighborSize || p[0] != neighborAdvertisement || toAddr(p[8:neighborSize]) != ip {
		return nil
	}
	for o := p[neighborSize:]; len(o) >= 8 && o[1] > 0; o = o[min(len(o), 8*int(o[1])):] {
		if o[0] == targetLinkOption {
			return o[2:8]
		}
	}
	return nil
}
