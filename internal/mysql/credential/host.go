package credential

import (
	"fmt"
	"net/netip"
	"strings"
)

// HostMatches reports whether a client's address matches the host part of an account name. The host
// is a LIKE pattern, a CIDR prefix or an address with a netmask.
func HostMatches(address, host string) bool {
	network, netmask, masked := strings.Cut(host, "/")
	ip, err := netip.ParseAddr(address)
	if !masked || err != nil {
		return host == "" || Like(address, host)
	}
	if mask, err := netip.ParseAddr(netmask); err == nil {
		netmask = fmt.Sprint(strings.Count(fmt.Sprintf("%b", mask.AsSlice()), "1"))
	}
	prefix, err := netip.ParsePrefix(network + "/" + netmask)
	return err == nil && prefix.Contains(ip)
}

// Like reports whether text matches a LIKE pattern. It compares bytes, as the server does for the
// patterns in its grant tables.
func Like(text, pattern string) bool {
	t, p := 0, 0
	retryText, retryPattern := 0, -1 // where to backtrack to: the positions just after the last %
	for t < len(text) {
		escaped := p+1 < len(pattern) && pattern[p] == '\\'
		switch {
		case p < len(pattern) && pattern[p] == '%':
			p++
			retryText, retryPattern = t, p
		case escaped && pattern[p+1] == text[t]:
			t, p = t+1, p+2
		case !escaped && p < len(pattern) && (pattern[p] == '_' || pattern[p] == text[t]):
			t, p = t+1, p+1
		case retryPattern < 0:
			return false
		default:
			retryText++
			t, p = retryText, retryPattern
		}
	}
	return strings.Trim(pattern[p:], "%") == ""
}
