package config

import (
	"fmt"
	"net/netip"
	"strings"
)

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
