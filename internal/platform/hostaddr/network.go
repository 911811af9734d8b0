//go:build linux

package hostaddr

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/platform/hint"
)

// subnet is a network to which an interface is directly connected.
type subnet struct {
	prefix netip.Prefix
	index  int // of the interface
}

// findLink returns the Ethernet interface whose network contains ip. The networks follow from the
// prefixes of the machine's addresses or, if none of them contains ip, from its routes.
func findLink(ip netip.Addr) (*netlink.LinkAttrs, error) {
	const remedy = "choose an unused address in the network that the members share with their clients"
	for _, list := range []func(netip.Addr) ([]subnet, error){addressSubnets, routeSubnets} {
		subnets, err := list(ip)
		if err != nil {
			return nil, err
		}
		link, prefix, err := smallestEthernet(subnets, ip)
		switch {
		case err != nil:
			return nil, err
		case link == nil:
			continue
		case isReserved(ip, prefix):
			return nil, hint.Add(fmt.Errorf("it is a reserved address of the network %s", prefix.Masked()), remedy)
		}
		return link, nil
	}
	return nil, hint.Add(ErrNoNetwork, remedy)
}

// addressSubnets returns the prefixes of the machine's addresses in the family of ip. It fails if
// another program has configured ip itself.
func addressSubnets(ip netip.Addr) ([]subnet, error) {
	list, err := dump(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, family(ip)) })
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	var subnets []subnet
	for _, a := range list {
		prefix := toPrefix(a.IPNet)
		if prefix.Addr() == ip && (!prefix.IsSingleIP() || a.ValidLft < 0 || a.ValidLft > int(MaxLifetime/time.Second)) {
			return nil, hint.Add(errors.New("this machine already has it as an address of its own"), "choose an unused address, or remove it from the machine")
		}
		subnets = append(subnets, subnet{prefix, a.LinkIndex})
	}
	return subnets, nil
}

// routeSubnets returns the destinations of the routes without a gateway in the family of ip, except
// for default routes. DHCPv6 assigns addresses with the prefix /128, so only such a route tells
// which network is on the link (RFC 5942).
func routeSubnets(ip netip.Addr) ([]subnet, error) {
	list, err := dump(func() ([]netlink.Route, error) { return netlink.RouteList(nil, family(ip)) })
	if err != nil {
		return nil, fmt.Errorf("list routes: %w", err)
	}
	var subnets []subnet
	for _, r := range list {
		direct := r.Type == unix.RTN_UNICAST && r.LinkIndex > 0 && r.Gw == nil && r.Via == nil
		if direct && r.Dst != nil && toPrefix(r.Dst).Bits() > 0 {
			subnets = append(subnets, subnet{toPrefix(r.Dst), r.LinkIndex})
		}
	}
	return subnets, nil
}

// smallestEthernet returns the smallest of the subnets that contains ip and is on an Ethernet
// interface, with that interface. The interface is nil if there is none.
func smallestEthernet(subnets []subnet, ip netip.Addr) (found *netlink.LinkAttrs, smallest netip.Prefix, err error) {
	for _, s := range subnets {
		if s.prefix.IsSingleIP() || !s.prefix.Contains(ip) || s.prefix.Bits() <= smallest.Bits() {
			continue
		}
		link, err := netlink.LinkByIndex(s.index)
		if err != nil {
			return nil, netip.Prefix{}, fmt.Errorf("read interface %d: %w", s.index, err)
		}
		if l := link.Attrs(); len(l.HardwareAddr) == 6 && l.RawFlags&(unix.IFF_LOOPBACK|unix.IFF_NOARP) == 0 {
			found, smallest = l, s.prefix
		}
	}
	return found, smallest, nil
}

// isReserved reports whether ip is the network address of a prefix, or its IPv4 broadcast address.
// A point-to-point network has neither.
func isReserved(ip netip.Addr, prefix netip.Prefix) bool {
	if prefix.Bits() >= ip.BitLen()-1 {
		return false
	}
	return ip == prefix.Masked().Addr() || (ip.Is4() && !prefix.Contains(ip.Next()))
}

func toPrefix(n *net.IPNet) netip.Prefix {
	bits, _ := n.Mask.Size()
	return netip.PrefixFrom(toAddr(n.IP), bits)
}
