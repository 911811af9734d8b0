package config

import (
	"fmt"
	"net/netip"
	"strings"
)

// VirtualIPKey is the key of Proxy.VirtualIP.
const VirtualIPKey = "proxy.virtual_ip"

// VirtualAddress parses VirtualIP. It returns the zero value if the key is empty or invalid.
func (p *Proxy) VirtualAddress() (netip.Addr, error) {
	if p.VirtualIP == "" {
		return netip.Addr{}, nil
	}
	ip, err := netip.ParseAddr(p.VirtualIP)
	if err != nil || ip.Zone() != "" || ip.Is4In6() {
		return netip.Addr{}, fmt.Errorf("%q is not an IP address", p.VirtualIP)
	}
	if !ip.IsGlobalUnicast() {
		return netip.Addr{}, fmt.Errorf("%s is a loopback, link-local, multicast or other special address", ip)
	}
	return ip, nil
}

// Trusted parses TrustedProxies. An address without a prefix length is treated as a network with
// one host.
func (p *Proxy) Trusted() ([]netip.Prefix, error) {
	var all []netip.Prefix
	for text := range strings.SplitSeq(p.TrustedProxies, ",") {
		text = strings.TrimSpace(text)
		if text == "" {
			continue
		}
		if ip, err := netip.ParseAddr(text); err == nil {
			all = append(all, netip.PrefixFrom(ip.Unmap(), ip.Unmap().BitLen()))
			continue
		}
		n, err := netip.ParsePrefix(text)
		if err != nil {
			return nil, fmt.Errorf("%q is not a network", text)
		}
		all = append(all, n.Masked())
	}
	return all, nil
}
