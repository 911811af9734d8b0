package netlab

import (
	"encoding/binary"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"time"
)

// Response codes of DNS (RFC 1035, section 4.1.1).
const (
	codeServerFailure = 2
	codeNoSuchName    = 3
)

// Zone determines how a name server responds.
type Zone struct {
	Hosts   map[string]netip.Addr // IPv4 addresses by name; other names do not exist
	Delay   time.Duration         // added to each response
	Silent  bool                  // queries get no response
	Failing bool                  // queries get the response SERVFAIL
}

// NameServer is a minimal DNS server for UDP. It is safe for concurrent use.
type NameServer struct {
	conn net.PacketConn
	zone atomic.Pointer[Zone]
}

// Set changes the responses to later queries.
func (s *NameServer) Set(z Zone) { s.zone.Store(&z) }

// serve responds to queries until the connection is closed.
func (s *NameServer) serve() {
	query := make([]byte, 1500)
	for {
		n, from, err := s.conn.ReadFrom(query)
		if err != nil {
			return
		}
		zone := s.zone.Load()
		if response := zone.respond(query[:n]); response != nil {
			time.AfterFunc(zone.Delay, func() { _, _ = s.conn.WriteTo(response, from) }) // a response may be lost
		}
	}
}

// The layout of a DNS message (RFC 1035, section 4.1):
//
//	header:   ID (2) | flags (1) | response code (1) | questions (2) | answers (2) | other counts (4)
//	question: labels, each with its length, and a zero | type (2) | class (2)
//	answer:   pointer to the name (2) | type (2) | class (2) | TTL (4) | length (2) | address (4)
const (
	headerSize   = 12
	typeAddress  = 1
	answerPrefix = "\xc0\x0c\x00\x01\x00\x01\x00\x00\x00\x00\x00\x04"
)

// respond returns the response to a query, or nil if there is none.
func (z *Zone) respond(query []byte) []byte {
	var labels []string
	at := headerSize
	for at < len(query) && query[at] != 0 {
		next := min(at+1+int(query[at]), len(query))
		labels = append(labels, string(query[at+1:next]))
		at = next
	}
	if z.Silent || at+5 > len(query) {
		return nil
	}
	response := []byte{query[0], query[1], 0x85, 0x80, 0, 1, 0, 0, 0, 0, 0, 0} // authoritative, with recursion
	response = append(response, query[headerSize:at+5]...)
	ip, known := z.Hosts[strings.ToLower(strings.Join(labels, "."))]
	switch {
	case z.Failing:
		response[3] |= codeServerFailure
	case !known:
		response[3] |= codeNoSuchName
	case binary.BigEndian.Uint16(query[at+1:]) == typeAddress:
		response[7] = 1
		response = append(response, answerPrefix...)
		response = append(response, ip.AsSlice()...)
	}
	return response
}
