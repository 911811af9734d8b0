package binlog

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
)

// Type is the type of an event.
type Type uint8

// The event types that this package uses.
const (
	Query              Type = 2
	Stop               Type = 3
	Rotate             Type = 4
	FormatDescription  Type = 15
	XID                Type = 16
	TableMap           Type = 19
	Heartbeat          Type = 27
	Ignorable          Type = 28
	RowsQuery          Type = 29
	WriteRows          Type = 30
	UpdateRows         Type = 31
	DeleteRows         Type = 32
	GTID               Type = 33
	AnonymousGTID      Type = 34
	PreviousGTIDs      Type = 35
	XAPrepare          Type = 38
	PartialUpdateRows  Type = 39
	TransactionPayload Type = 40
	HeartbeatV2        Type = 41
	GTIDTagged         Type = 42
)

// IsGTID reports whether t is a GTID event type, with or without a tag.
func (t Type) IsGTID() bool { return t == GTID || t == GTIDTagged }

// IsRows reports whether t is a row event type.
func (t Type) IsRows() bool {
	return t == WriteRows || t == UpdateRows || t == DeleteRows || t == PartialUpdateRows
}

func (t Type) String() string {
	switch t {
	case Query:
		return "query"
	case Stop:
		return "stop"
	case Rotate:
		return "rotate"
	case FormatDescription:
		return "format_description"
	case XID:
		return "xid"
	case Heartbeat, HeartbeatV2:
		return "heartbeat"
	case GTID:
		return "gtid"
	case AnonymousGTID:
		return "anonymous_gtid"
	case PreviousGTIDs:
		return "previous_gtids"
	case XAPrepare:
		return "xa_prepare"
	case TransactionPayload:
		return "transaction_payload"
	case GTIDTagged:
		return "gtid_tagged"
	}
	return fmt.Sprintf("type(%d)", uint8(t))
}

// The flags of an event header.
const (
	FlagInUse      uint16 = 0x0001 // in a format description event: the file was not closed
	FlagArtificial uint16 = 0x0020 // generated for one connection; not in any file
	FlagIgnorable  uint16 = 0x0080 // a reader that does not know the event type may skip the event
)

// Sizes of the parts of an event, in bytes.
const (
	HeaderSize   = 19
	ChecksumSize = 4

	// MaxEventSize is the largest size accepted in a header. The server's own limit for a row event
	// is max_allowed_packet, at most 1 GiB.
	MaxEventSize = 1<<30 + 1<<20
)

// Header is the common header of every event.
//
//	 0        4      5           9      13       17      19
//	+--------+------+-----------+------+--------+-------+
//	| time   | type | server id | size | end    | flags |
//	+--------+------+-----------+------+--------+-------+
//
// All integers of a binlog are little-endian.
type Header struct {
	Timestamp uint32 // seconds since 1970
	Type      Type
	ServerID  uint32
	Size      uint32 // size of the whole event: header, body and CRC32
	LogPos    uint32 // position of the event's end in its file; it wraps above 4 GiB
	Flags     uint16
}

// ParseHeader reads the header at the start of b, which may hold less than the
// whole event.
func ParseHeader(b []byte) (Header, error) {
	if len(b) < HeaderSize {
		return Header{}, fmt.Errorf("parse event header: %d bytes: %w", len(b), ErrMalformed)
	}
	h := decodeHeader(b)
	if h.Size < HeaderSize || h.Size > MaxEventSize {
		return Header{}, fmt.Errorf("parse event header: event of %d bytes: %w", h.Size, ErrMalformed)
	}
	return h, nil
}

func decodeHeader(b []byte) Header {
	le := binary.LittleEndian
	return Header{
		Timestamp: le.Uint32(b),
		Type:      Type(b[4]),
		ServerID:  le.Uint32(b[5:]),
		Size:      le.Uint32(b[9:]),
		LogPos:    le.Uint32(b[13:]),
		Flags:     le.Uint16(b[17:]),
	}
}

// appendTo appends the encoded header.
func (h *Header) appendTo(b []byte) []byte {
	le := binary.LittleEndian
	b = le.AppendUint32(b, h.Timestamp)
	b = append(b, byte(h.Type))
	b = le.AppendUint32(b, h.ServerID)
	b = le.AppendUint32(b, h.Size)
	b = le.AppendUint32(b, h.LogPos)
	return le.AppendUint16(b, h.Flags)
}

// Verify reports whether the CRC32 at the end of a complete event is correct.
func Verify(event []byte) bool {
	n := len(event) - ChecksumSize
	if n < HeaderSize {
		return false
	}
	sum := crc32.ChecksumIEEE(event[:n])
	if Type(event[4]) == FormatDescription && event[17]&byte(FlagInUse) != 0 {
		sum = inUseChecksum(event[:n])
	}
	return sum == binary.LittleEndian.Uint32(event[n:])
}

// inUseChecksum computes the CRC32 of a format description event whose in-use flag is set. The
// checksum is computed as if the flag were clear, because the server clears the flag in place when
// it closes the file.
func inUseChecksum(event []byte) uint32 {
	sum := crc32.ChecksumIEEE(event[:17])
	sum = crc32.Update(sum, crc32.IEEETable, []byte{event[17] &^ byte(FlagInUse)})
	return crc32.Update(sum, crc32.IEEETable, event[18:])
}
