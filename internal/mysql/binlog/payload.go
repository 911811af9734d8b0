package binlog

import (
	"encoding/binary"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// These are the IDs of the fields that precede the events in a transaction payload. Each field
// consists of its ID, the size of its value, and the value, all as packed integers.
const (
	payloadEnd         = 0 // ends the fields; has no size or value
	payloadSize        = 1
	payloadCompression = 2
)

// How the events of a transaction payload are compressed.
const (
	compressionZstd = 0
	compressionNone = 255
)

// parsePayload parses the body of a transaction payload event, and returns the compression type and
// the contained events. Those events have no checksums.
func parsePayload(body []byte) (compression uint64, events []byte, err error) {
	c := wire.Cursor{Rest: body}
	compression = compressionZstd
	for field := c.Lenenc(); field != payloadEnd && !c.Bad; field = c.Lenenc() {
		value := wire.Cursor{Rest: c.LenencBytes()}
		if field == payloadCompression {
			compression = value.Lenenc()
		}
	}
	if c.Bad || (compression != compressionZstd && compression != compressionNone) {
		return 0, nil, fmt.Errorf("read payload: compression of type %d: %w", compression, ErrMalformed)
	}
	return compression, c.Rest, nil
}

// Pack appends a row-based transaction as just two events: its GTID event, and an uncompressed
// payload event that contains all its other events. This saves CPU time on the replica, where
// handing an event from one thread to another usually costs more than applying it. If the
// transaction is incomplete or not row-based, Pack appends nothing and returns false.
//
// The body of the payload:
//
//	+------------------+------------+---+--------------------------+
//	| compression: 255 | size: size | 0 | events without their CRC |
//	+------------------+------------+---+--------------------------+
func Pack(b, gtidEvent, others []byte) ([]byte, bool) {
	size, ok := packedSize(others)
	if !ok || len(gtidEvent) < HeaderSize || Event(gtidEvent).Type() != GTID {
		return b, false
	}
	var fields [16]byte
	head := appendField(fields[:0], payloadCompression, compressionNone)
	head = append(appendField(head, payloadSize, uint64(size)), payloadEnd)
	begin := len(b)
	if b, ok = AppendWithLength(b, gtidEvent, HeaderSize+len(head)+size+ChecksumSize); !ok {
		return b, false
	}
	le := binary.LittleEndian
	b, start := open(b, Header{Timestamp: le.Uint32(b[begin:]), Type: TransactionPayload, ServerID: le.Uint32(b[begin+5:])})
	b = append(b, head...)
	for event := range LeadingEvents(others) { // packedSize has already validated these events
		at, n := len(b), len(event)-ChecksumSize
		b = append(b, event[:n]...)
		le.PutUint32(b[at+9:], uint32(n))
	}
	return Seal(b, start, 0), true
}

// packedSize returns the total size of the events without their checksums. It reports false unless
// the events are a BEGIN, row changes and a commit.
func packedSize(events []byte) (size int, ok bool) {
	var last Type
	for event, err := range Events(events) {
		if err != nil {
			return 0, false
		}
		switch event.Type() {
		case Query:
			ok = size == 0
		case TableMap, RowsQuery, WriteRows, UpdateRows, DeleteRows, PartialUpdateRows, XID:
			ok = size > 0 && last != XID
		default:
			ok = false
		}
		if !ok {
			return 0, false
		}
		last = event.Type()
		size += len(event) - ChecksumSize
	}
	return size, last == XID
}

func appendField(b []byte, id byte, value uint64) []byte {
	b = append(b, id, 0)
	n := len(b)
	b = wire.AppendLenenc(b, value)
	b[n-1] = byte(len(b) - n)
	return b
}

// AppendWithLength appends a copy of a GTID event with an updated transaction length. The
// parameter rest is the size in bytes of the transaction's other events. If the event is not a
// valid GTID event, it appends nothing and returns false.
func AppendWithLength(b, event []byte, rest int) ([]byte, bool) {
	if len(event) >= HeaderSize+ChecksumSize && Type(event[4]) == GTIDTagged {
		return appendTaggedWithLength(b, event, rest)
	}
	if len(event) < HeaderSize+classicMinSize+ChecksumSize || Type(event[4]) != GTID {
		return b, false
	}
	end := len(event) - ChecksumSize
	at := HeaderSize + lengthAt(event[HeaderSize:end])
	c := wire.Cursor{Rest: event[at:end]}
	c.Lenenc()
	if c.Bad {
		return b, false
	}
	start := len(b)
	b = append(b, event[:at]...)
	others := uint64(at + len(c.Rest) + ChecksumSize + rest)
	n := uint64(1) // size of the encoded length field, which counts toward the transaction length
	for uint64(len(wire.AppendLenenc(b, others+n))-len(b)) > n {
		n++
	}
	b = append(wire.AppendLenenc(b, others+n), c.Rest...)
	return Seal(b, start, 0), true
}
