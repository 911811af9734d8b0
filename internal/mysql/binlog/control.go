package binlog

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// body returns the bytes between an event's header and its CRC32. It fails unless b is exactly one
// complete event of one of the given types.
func body(b []byte, types ...Type) ([]byte, error) {
	event, rest, err := Cut(b)
	switch {
	case err != nil:
		return nil, fmt.Errorf("parse %v event: %w", types[0], err)
	case len(rest) > 0:
		return nil, fmt.Errorf("parse %v event: %d bytes, header says %d: %w", event.Type(), len(b), len(event), ErrMalformed)
	case !slices.Contains(types, event.Type()):
		return nil, fmt.Errorf("parse %v event as %v: %w", event.Type(), types[0], ErrMalformed)
	}
	return event.Body(), nil
}

// MaxFileName is the longest name of a binlog file in bytes.
const MaxFileName = 511

// ParseRotate parses a rotate event. It returns the name of the next binary log file, and the
// position in that file at which the events continue.
//
//	+--------------+---------------------+
//	| position u64 | file name, the rest |
//	+--------------+---------------------+
func ParseRotate(event []byte) (file string, position uint64, err error) {
	b, err := body(event, Rotate)
	if err != nil {
		return "", 0, err
	}
	if len(b) <= 8 || len(b) > 8+MaxFileName {
		return "", 0, fmt.Errorf("parse rotate event: body of %d bytes: %w", len(b), ErrMalformed)
	}
	return string(b[8:]), binary.LittleEndian.Uint64(b), nil
}

// AppendRotate appends the artificial event that tells a replica the file and position of the
// following events. It has no timestamp and no position of its own.
func AppendRotate(b []byte, file string, position uint64, serverID uint32) []byte {
	h := Header{Type: Rotate, ServerID: serverID, Flags: FlagArtificial}
	b, start := open(b, h)
	b = binary.LittleEndian.AppendUint64(b, position)
	b = append(b, file...)
	return Seal(b, start, 0)
}

// AppendHeartbeat appends the heartbeat event that an idle source sends. The event holds the binary
// log file name and position up to which the replica has received events. The position must fit in
// 32 bits, and must not move backward. If the replica requested version 2 heartbeats, use
// AppendHeartbeatV2 instead.
func AppendHeartbeat(b []byte, file string, position uint32, serverID uint32) []byte {
	h := Header{Type: Heartbeat, ServerID: serverID, LogPos: position}
	b, start := open(b, h)
	b = append(b, file...)
	return Seal(b, start, 0)
}

// These are the field IDs of a version 2 heartbeat. Each field is encoded as its ID, length and
// value.
const (
	heartbeatEnd      = 0
	heartbeatFile     = 1
	heartbeatPosition = 2
)

// AppendHeartbeatV2 is like AppendHeartbeat, but supports 64-bit positions.
//
//	+--------+---------+--------+--------+------+------------------------+--------+
//	| 1 (u8) | length  | file   | 2 (u8) | size | position, packed       | 0 (u8) |
//	|        | packed  | name   |        | u8   | integer of that size   |        |
//	+--------+---------+--------+--------+------+------------------------+--------+
func AppendHeartbeatV2(b []byte, file string, position uint64, serverID uint32) []byte {
	h := Header{Type: HeartbeatV2, ServerID: serverID}
	b, start := open(b, h)
	b = append(b, heartbeatFile)
	b = wire.AppendLenenc(b, uint64(len(file)))
	b = append(b, file...)
	b = append(b, heartbeatPosition)
	b = append(b, byte(len(wire.AppendLenenc(nil, position))))
	b = wire.AppendLenenc(b, position)
	b = append(b, heartbeatEnd)
	return Seal(b, start, 0)
}

// ParseHeartbeat reads a heartbeat event of version 1 or 2.
func ParseHeartbeat(event []byte) (file string, position uint64, err error) {
	b, err := body(event, Heartbeat, HeartbeatV2)
	if err != nil {
		return "", 0, err
	}
	if Type(event[4]) == Heartbeat {
		return string(b), uint64(binary.LittleEndian.Uint32(event[13:])), nil
	}
	malformed := fmt.Errorf("parse heartbeat event: %w", ErrMalformed)
	for c := (wire.Cursor{Rest: b}); len(c.Rest) > 0 && c.Rest[0] != heartbeatEnd; {
		field, value := c.U8(), c.LenencBytes()
		if c.Bad {
			return "", 0, malformed
		}
		switch field {
		case heartbeatFile:
			file = string(value)
		case heartbeatPosition:
			v := wire.Cursor{Rest: value}
			position = v.Lenenc()
			if v.Bad {
				return "", 0, malformed
			}
		}
	}
	return file, position, nil
}
