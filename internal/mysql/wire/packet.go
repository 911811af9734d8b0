package wire

import (
	"encoding/binary"
	"fmt"
)

// A packet of the client/server protocol:
//
//	0  payload length u24, little-endian; 0xffffff: the next packet continues this one
//	3  sequence number u8, counted from 0 in each command, by both sides in turn
//	4  payload
const (
	HeaderSize = 4
	MaxPayload = 1<<24 - 1
)

// Marker bytes, which begin a payload and identify its type.
const (
	MarkOK         = 0x00
	MarkMore       = 0x01 // AuthMoreData, during a login
	MarkNextFactor = 0x02 // AuthNextFactor, during a login
	MarkNULL       = 0xfb // a NULL field in a row
	MarkInfile     = 0xfb // the server requests the file for LOAD DATA LOCAL
	MarkEOF        = 0xfe // an EOF packet, or AuthSwitchRequest during a login
	MarkERR        = 0xff
)

// PayloadLen returns the payload length in a complete packet header.
func PayloadLen(header []byte) int {
	return int(header[0]) | int(header[1])<<8 | int(header[2])<<16
}

// AppendPacket appends one packet; the payload must not be longer than MaxPayload.
func AppendPacket(b []byte, seq byte, payload []byte) []byte {
	n := len(payload)
	b = append(b, byte(n), byte(n>>8), byte(n>>16), seq)
	return append(b, payload...)
}

// IsEOF reports whether a payload is a classic EOF packet, as sent when CapDeprecateEOF is not in
// effect.
func IsEOF(payload []byte) bool {
	return len(payload) > 0 && len(payload) < 9 && payload[0] == MarkEOF
}

// Error holds the fields of an ERR packet.
type Error struct {
	Code    uint16
	State   string // SQLSTATE, five characters
	Message string
}

func (e *Error) Error() string {
	return fmt.Sprintf("server error %d (%s): %s", e.Code, e.State, e.Message)
}

// maxMessage limits the text of an ERR packet, as the server does.
const maxMessage = 511

// AppendError appends an ERR packet: ff, code u16, '#', state, text. With sequence number 0, the
// packet is sent in place of the server's initial handshake packet. AppendError then omits the
// SQLSTATE, because clients do not expect one before the handshake: libmysqlclient would show it as
// part of the message.
func AppendError(b []byte, seq byte, e Error) []byte {
	text := e.Message
	if len(text) > maxMessage {
		text = text[:maxMessage]
	}
	p := make([]byte, 0, 9+len(text))
	p = append(p, MarkERR)
	p = binary.LittleEndian.AppendUint16(p, e.Code)
	if seq != 0 {
		p = append(p, '#')
		p = append(p, e.State...)
	}
	return AppendPacket(b, seq, append(p, text...))
}

// ParseError reads the payload of an ERR packet.
func ParseError(p []byte) (*Error, bool) {
	if len(p) < 3 || p[0] != MarkERR {
		return nil, false
	}
	e := &Error{Code: binary.LittleEndian.Uint16(p[1:])}
	p = p[3:]
	if len(p) >= 6 && p[0] == '#' {
		e.State, p = string(p[1:6]), p[6:]
	}
	e.Message = string(p)
	return e, true
}
