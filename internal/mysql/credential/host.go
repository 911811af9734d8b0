package credential

import (
	"fmt"
	"net/netip"
	"strings"
)

// HostMatches reports whether a client's address matches the host part of an account name. The host
// is a LIKE pattern, a CIDR prefix or an address with a netmask.
func HostMatches(address, host string) bool {
	ip, err := netip.ParseAddr(address)
	if !strings.Contains(host, "/") || err != nil {
		return host == "" || Like(address, host)
	}
	prefix := network(host)
	return prefix.Contains(ip) && prefix == prefix.Masked() // a network with host bits matches no client
}

// network parses a CIDR prefix or an address with a netmask. For other hosts, the result is invalid.
func network(host string) netip.Prefix {
	address, netmask, _ := strings.Cut(host, "/")
	if mask, err := netip.ParseAddr(netmask); err == nil {
		netmask = fmt.Sprint(strings.Count(fmt.Sprintf("%b", mask.AsSlice()), "1"))
	}
	prefix, _ := netip.ParsePrefix(address + "/" + netmask)
	return prefix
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
