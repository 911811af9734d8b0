package header

import (
	"bytes"
	"net/netip"
	"time"
)

// ProbeSize is the length of the header with which a member begins a probe of a client port.
const ProbeSize = hopPreamble + 2*4 + 4 + 3 + hopFieldSize

// probeAddress is both addresses of a probe's header. No connection has it.
var probeAddress = netip.AddrPortFrom(netip.IPv4Unspecified(), 1)

// AppendProbe appends the header of a probe. It is a valid hop header, so a member that does not
// recognize it responds as it would to a forwarded client.
func AppendProbe(b, proof []byte, node uint64, now time.Time) []byte {
	return AppendHop(b, proof, Hop{Client: probeAddress, Local: probeAddress, Node: node, Sent: now, Version: Markers})
}

// IsProbe reports whether b is the header of a probe. It does not authenticate the header; see ParseHop.
func IsProbe(b []byte) bool {
	addresses := []byte{0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 1}
	return len(b) == ProbeSize && IsHop(b) && bytes.HasPrefix(b[hopPreamble:], addresses)
}
