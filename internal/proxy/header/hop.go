// Package header encodes and decodes the PROXY protocol headers that load balancers and other members
// send before the MySQL protocol begins. It does no I/O.
package header

import (
	"bytes"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// A connection that one member forwards to another begins with a PROXY protocol
// header, version 2, with one private field (TLV) that proves membership.
// docs/internals/proxy.md has the layout and the reasons.
//
//	 0  signature 0d 0a 0d 0a 00 0d 0a 51 55 49 54 0a
//	12  version and command u8 = 0x21
//	13  family u8: 0x11 TCP over IPv4, 0x21 TCP over IPv6
//	14  length of the rest u16, big-endian
//	16  client address, own address (4 or 16 bytes each), client port u16, own port u16
//	    field type u8 = 0xe5, length u16 = 65
//	    version u8 = 2, 4 or 5, plus 0x80 for localhost | node u64 | time i64, ms since 1970 | nonce 16 bytes | MAC 32 bytes
//
// All integers are big-endian. The MAC is HMAC-SHA256, keyed by a secret that the two members
// share, of a fixed label and everything before the MAC.
const (
	hopSignature = "\r\n\r\n\x00\r\nQUIT\n"
	hopPreamble  = len(hopSignature) + 4
	hopFieldType = 0xe5
	hopNonce     = 16
	hopFieldSize = 1 + 8 + 8 + hopNonce + sha256.Size
	hopLabel     = "phxsql proxy hop 1\n"
	hopVerCmd    = 0x21
	hopTCP4      = 0x11
	hopTCP6      = 0x21
	hopLocalhost = 0x80

	// maxHop is the maximum length of a hop header in bytes.
	maxHop = 256
)

// Version is the version of a hop header. It tells the receiving member which out-of-band messages
// to send back to the forwarding member. With each version, a marker precedes the greeting.
type Version uint8

// The versions of the hop header.
const (
	// Markers is for probes, and for sessions of the read-only port. A second marker ends a drained session.
	Markers Version = 2
	// Notices is for sessions of the read-write port. The log position follows each response, and drain
	// notices ask the forwarding member to migrate the session.
	Notices Version = 4
	// Reads is for a connection on which a session of the splitting port runs queries on a follower.
	Reads Version = 5
)

// Hop is the header of a connection that one member forwards to another.
type Hop struct {
	Client  netip.AddrPort // the client's address
	Local   netip.AddrPort // the address on which the sender accepted the client
	Node    uint64         // the sender's node ID
	Sent    time.Time
	Version Version
	// Localhost is set if the server must see the client as localhost.
	Localhost bool
}

// ErrRefused is wrapped by errors about a malformed or unauthenticated header.
var ErrRefused = errors.New("PROXY protocol header refused")

// StartsV2 reports whether b can be the beginning of a PROXY protocol version 2 header. A packet
// from a MySQL client never begins like such a header.
func StartsV2(b []byte) bool {
	n := min(len(b), len(hopSignature))
	return n > 0 && string(b[:n]) == hopSignature[:n]
}

// AppendHop appends the header for h.
func AppendHop(b, proof []byte, h Hop) []byte {
	start := len(b)
	client, own := Unmapped(h.Client), Unmapped(h.Local)
	family, size := byte(hopTCP4), 2*4+4
	if !client.Addr().Is4() || !own.Addr().Is4() {
		family, size = hopTCP6, 2*16+4
	}
	be := binary.BigEndian
	b = append(b, hopSignature...)
	b = append(b, hopVerCmd, family)
	b = be.AppendUint16(b, uint16(size+3+hopFieldSize))
	for _, a := range [...]netip.AddrPort{client, own} {
		b = appendAddr(b, a.Addr(), family)
	}
	b = be.AppendUint16(b, client.Port())
	b = be.AppendUint16(b, own.Port())
	b = append(b, hopFieldType)
	b = be.AppendUint16(b, hopFieldSize)
	b = append(b, byte(h.Version))
	if h.Localhost {
		b[len(b)-1] |= hopLocalhost
	}
	b = be.AppendUint64(b, h.Node)
	b = be.AppendUint64(b, uint64(h.Sent.UnixMilli()))
	var nonce [hopNonce]byte
	_, _ = rand.Read(nonce[:]) // it never fails
	b = append(b, nonce[:]...)
	return append(b, hopMAC(proof, b[start:])...)
}

// Unmapped converts an IPv4-mapped IPv6 address to IPv4, and an invalid address to 0.0.0.0:0.
func Unmapped(a netip.AddrPort) netip.AddrPort {
	if !a.IsValid() {
		return netip.AddrPortFrom(netip.IPv4Unspecified(), 0)
	}
	return netip.AddrPortFrom(a.Addr().Unmap(), a.Port())
}

func appendAddr(b []byte, a netip.Addr, family byte) []byte {
	if family == hopTCP4 {
		x := a.As4()
		return append(b, x[:]...)
	}
	x := a.As16()
	return append(b, x[:]...)
}

func hopMAC(proof, b []byte) []byte {
	m := hmac.New(sha256.New, proof)
	m.Write([]byte(hopLabel))
	m.Write(b)
	return m.Sum(nil)
}

// ParseHop parses a hop header at the beginning of b. It returns the header's length, or zero
// without an error if b is incomplete. The MAC must match one of the keys that proofsOf returns for
// the sender.
func ParseHop(b []byte, proofsOf func(node uint64) [][]byte) (Hop, int, error) {
	if !StartsV2(b) {
		return Hop{}, 0, fmt.Errorf("read hop: no signature: %w", ErrRefused)
	}
	if len(b) < hopPreamble {
		return Hop{}, 0, nil
	}
	be := binary.BigEndian
	size := hopPreamble + int(be.Uint16(b[14:]))
	if size > maxHop {
		return Hop{}, 0, fmt.Errorf("read hop: header of %d bytes, limit %d: %w", size, maxHop, ErrRefused)
	}
	if len(b) < size {
		return Hop{}, 0, nil
	}
	h, err := checkHop(b[:size], proofsOf)
	if err != nil {
		return Hop{}, 0, err
	}
	return h, size, nil
}

// checkHop parses and authenticates a complete header.
func checkHop(b []byte, proofsOf func(node uint64) [][]byte) (Hop, error) {
	n := 4
	switch {
	case b[12] != hopVerCmd:
		return Hop{}, fmt.Errorf("read hop: version and command %#x: %w", b[12], ErrRefused)
	case b[13] == hopTCP6:
		n = 16
	case b[13] != hopTCP4:
		return Hop{}, fmt.Errorf("read hop: address family %#x: %w", b[13], ErrRefused)
	}
	at := hopPreamble + 2*n + 4
	if len(b) != at+3+hopFieldSize || !bytes.Equal(b[at:at+3], []byte{hopFieldType, 0, hopFieldSize}) {
		return Hop{}, fmt.Errorf("read hop: no proof of membership: %w", ErrRefused)
	}
	field := b[at+3:]
	version := Version(field[0] &^ hopLocalhost)
	if version != Markers && version != Notices && version != Reads {
		return Hop{}, fmt.Errorf("read hop: unknown version %d: %w", version, ErrRefused)
	}
	end := len(b) - sha256.Size
	be := binary.BigEndian
	node := be.Uint64(field[1:])
	if !slices.ContainsFunc(proofsOf(node), func(s []byte) bool { return hmac.Equal(b[end:], hopMAC(s, b[:end])) }) {
		return Hop{}, fmt.Errorf("read hop: the sender is not member %d of this cluster: %w", node, ErrRefused)
	}
	client, _ := netip.AddrFromSlice(b[hopPreamble : hopPreamble+n])
	own, _ := netip.AddrFromSlice(b[hopPreamble+n : hopPreamble+2*n])
	ports := b[at-4:]
	return Hop{
		Client:    Unmapped(netip.AddrPortFrom(client, be.Uint16(ports))),
		Local:     Unmapped(netip.AddrPortFrom(own, be.Uint16(ports[2:]))),
		Version:   version,
		Localhost: field[0]&hopLocalhost != 0,
		Node:      node,
		Sent:      time.UnixMilli(int64(be.Uint64(field[9:]))),
	}, nil
}
