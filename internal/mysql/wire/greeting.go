package wire

import (
	"bytes"
	"encoding/binary"
)

// Greeting is the server's first packet, a HandshakeV10:
//
//	10 | server version, NUL | connection id u32 | nonce[0:8] | 00 | capabilities u16 low
//	| charset u8 | status u16 | capabilities u16 high | nonce length u8 | 10 zero bytes
//	| nonce[8:], NUL | plugin, NUL
type Greeting struct {
	Version      string
	Connection   uint32
	Capabilities uint32
	Nonce        []byte
	Plugin       string
}

const (
	greetingVersion = 10
	noncePart       = 8 // bytes in the first part of the nonce
)

// ParseGreeting parses a HandshakeV10 packet. It returns false if the packet is invalid or
// incomplete.
func ParseGreeting(p []byte) (Greeting, bool) {
	c := Cursor{Rest: p}
	if c.U8() != greetingVersion {
		return Greeting{}, false
	}
	g := Greeting{Version: string(c.CString()), Connection: c.U32()}
	nonce := append([]byte(nil), c.Bytes(noncePart)...)
	c.Bytes(1)
	low := uint32(c.U16())
	c.Bytes(3)
	g.Capabilities = low | uint32(c.U16())<<16
	n := int(c.U8()) - noncePart
	c.Bytes(10)
	if c.Bad || n < 0 {
		return Greeting{}, false
	}
	tail := c.Bytes(max(13, n))
	g.Nonce = TrimNUL(append(nonce, tail...))
	g.Plugin = string(c.CString())
	return g, !c.Bad
}

// ClearCapabilities clears capability flags in the payload of a greeting that ParseGreeting
// accepts.
func ClearCapabilities(greeting []byte, flags uint32) {
	le := binary.LittleEndian
	low := greeting[bytes.IndexByte(greeting, 0)+1+4+noncePart+1:]
	high := low[2+3:]
	le.PutUint16(low, le.Uint16(low)&^uint16(flags))
	le.PutUint16(high, le.Uint16(high)&^uint16(flags>>16))
}

// Append appends the greeting's payload to b. The nonce must have NonceSize bytes.
func (g *Greeting) Append(b []byte) []byte {
	le := binary.LittleEndian
	b = append(append(append(b, greetingVersion), g.Version...), 0)
	b = le.AppendUint32(b, g.Connection)
	b = append(append(b, g.Nonce[:noncePart]...), 0)
	b = le.AppendUint16(b, uint16(g.Capabilities))
	b = append(b, CharsetUTF8MB4, StatusAutocommit, 0)
	b = le.AppendUint16(b, uint16(g.Capabilities>>16))
	b = append(b, byte(len(g.Nonce)+1))
	b = append(b, make([]byte, 10)...)
	b = append(append(b, g.Nonce[noncePart:]...), 0)
	return append(append(b, g.Plugin...), 0)
}

// TrimNUL drops one NUL at the end.
func TrimNUL(b []byte) []byte {
	if n := len(b); n > 0 && b[n-1] == 0 {
		return b[:n-1]
	}
	return b
}
