package binlog

import (
	"encoding/binary"
	"fmt"
	"math/bits"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// Transaction holds the fields of the GTID event that starts a transaction.
type Transaction struct {
	// Statements, if true, makes AppendGTID set FLAG_MAY_HAVE_SBR. This flag declares that the
	// transaction can contain statements as well as row events. Without the flag, a replica applies
	// the transaction in READ COMMITTED and refuses most statements. The parsing functions do not
	// set this field.
	Statements bool
	GTID       gtid.GTID
	// Length is the total size in bytes of the transaction's events, including the GTID event and
	// all checksums. MySQL 8.0.2 and later write this field, so a reader can find the end of a
	// transaction without parsing the transaction's events.
	Length uint64
	// LastCommitted and SequenceNumber are the master's logical clock.
	LastCommitted, SequenceNumber int64
}

// mayHaveStatements is FLAG_MAY_HAVE_SBR of a GTID event.
const mayHaveStatements = 1

// ParseGTID parses a complete event of type GTID or GTIDTagged.
func ParseGTID(event Event) (Transaction, error) {
	b, err := body(event, GTID, GTIDTagged)
	if err != nil {
		return Transaction{}, err
	}
	var t Transaction
	if event.Type() == GTID {
		t, err = parseClassic(b)
	} else {
		t, err = parseTagged(b)
	}
	if err != nil {
		return Transaction{}, fmt.Errorf("parse %v event: %w", event.Type(), err)
	}
	if t, err = t.checkGTID(event); err != nil {
		return Transaction{}, err
	}
	if t.Length < uint64(len(event)) {
		return Transaction{}, fmt.Errorf("parse %v event: transaction of %d bytes, the event alone has %d: %w",
			event.Type(), t.Length, len(event), ErrMalformed)
	}
	return t, nil
}

// A classic GTID event is one without a tag. This is the layout of its body:
//
//	 0       1      17    25      26               34
//	+-------+------+-----+-------+----------------+-----------------+
//	| flags | uuid | gno | clock | last committed | sequence number |
//	| u8    | 16   | i64 | u8=2  | i64            | i64             |
//	+-------+------+-----+-------+----------------+-----------------+
//	42 commit time u56, bit 55 set when the next field is there
//	49 original commit time u56 (optional)
//	   transaction length, packed integer
//	   server version u32, bit 31 set when another u32 follows; later fields
const (
	classicFixed   = 42
	classicMinSize = classicFixed + 7 + 1 // with one timestamp and a one-byte length
	clockType      = 2
)

// lengthAt returns the offset of the transaction length in the body of a classic GTID event, which
// must have at least classicMinSize bytes.
func lengthAt(b []byte) int {
	at := classicFixed + 7
	if b[at-1]&0x80 != 0 {
		at += 7
	}
	return min(at, len(b))
}

func parseClassic(b []byte) (Transaction, error) {
	if len(b) < classicMinSize {
		return Transaction{}, fmt.Errorf("body of %d bytes: %w", len(b), ErrMalformed)
	}
	if b[25] != clockType {
		return Transaction{}, fmt.Errorf("logical clock of type %d: %w", b[25], ErrMalformed)
	}
	t := parseFixed(b)
	c := wire.Cursor{Rest: b[lengthAt(b):]}
	t.Length = c.Lenenc()
	if c.Bad {
		return Transaction{}, fmt.Errorf("no transaction length: %w", ErrMalformed)
	}
	return t, nil
}

// ServerVersion returns the version of the server that wrote a classic GTID event, such as 90704 for
// 9.7.4. It returns 0 for other events, and if the event has no version.
func ServerVersion(event Event) uint32 {
	b, err := body(event, GTID)
	if err != nil || len(b) < classicMinSize {
		return 0
	}
	c := wire.Cursor{Rest: b[lengthAt(b):]}
	c.Lenenc()
	if c.Bad || len(c.Rest) < 4 {
		return 0
	}
	return binary.LittleEndian.Uint32(c.Rest) &^ (1 << 31)
}

// parseFixed reads the GTID and the logical clock from the body of a classic GTID event.
func parseFixed(b []byte) Transaction {
	le := binary.LittleEndian
	var t Transaction
	copy(t.GTID.UUID[:], b[1:])
	t.GTID.GNO = int64(le.Uint64(b[17:]))
	t.LastCommitted = int64(le.Uint64(b[26:]))
	t.SequenceNumber = int64(le.Uint64(b[34:]))
	return t
}

// The body of a tagged GTID event is a message in the format of the mysql::serialization library.
// The message begins with its version, its size, and the ID of the last field that a reader must
// understand. The fields follow in ascending order of ID, each as its ID and its value. All
// integers have a variable-length encoding, even the flags and each byte of the UUID.
const (
	fieldFlags          = 0
	fieldUUID           = 1
	fieldGNO            = 2
	fieldTag            = 3
	fieldLastCommitted  = 4
	fieldSequenceNumber = 5
	fieldCommitTime     = 6
	fieldLength         = 8
)

func parseTagged(b []byte) (Transaction, error) {
	r := serialReader{b: b}
	if v := r.unsigned(); v != 1 && !r.bad {
		return Transaction{}, fmt.Errorf("serialization version %d: %w", v, ErrMalformed)
	}
	r.unsigned() // size of the message
	r.unsigned() // ID of the last field that a reader must understand
	var t Transaction
	seen := 0
	for !r.bad && len(r.b) > 0 {
		id, value := r.field()
		switch id {
		case fieldUUID:
			for i := range t.GTID.UUID {
				t.GTID.UUID[i] = value.byte()
			}
		case fieldGNO:
			t.GTID.GNO = value.signed()
		case fieldTag:
			t.GTID.Tag = value.text()
		case fieldLastCommitted:
			t.LastCommitted = value.signed()
		case fieldSequenceNumber:
			t.SequenceNumber = value.signed()
		case fieldLength:
			t.Length = value.unsigned()
		}
		if id < 64 {
			seen |= 1 << id
		}
		if id >= fieldLength {
			break // the later fields are not needed
		}
	}
	const needed = 1<<fieldUUID | 1<<fieldGNO | 1<<fieldTag | 1<<fieldLength
	if r.bad || seen&needed != needed || (t.GTID.Tag != "" && !gtid.ValidTag(t.GTID.Tag)) {
		return Transaction{}, fmt.Errorf("fields are missing or truncated: %w", ErrMalformed)
	}
	return t, nil
}

// taggedField returns the encoded value of a field, as a subslice of the body of a tagged GTID
// event.
func taggedField(b []byte, field uint64) (number []byte, ok bool) {
	r := serialReader{b: b}
	for range 3 { // skip the version, the size, and the ID of the last field that a reader must understand
		r.unsigned()
	}
	for !r.bad && len(r.b) > 0 {
		if id, value := r.field(); id == field {
			return value.b, !r.bad
		}
	}
	return nil, false
}

// appendTaggedWithLength appends a copy of a tagged GTID event with an updated transaction length.
// The parameter rest is the size of the transaction's other events. Two fields change: the
// transaction length, and the size of the event's body. Both fields have a variable width, and each
// value counts the bytes of its own field. The function therefore repeats the encoding until the
// size no longer changes.
func appendTaggedWithLength(b []byte, event Event, rest int) ([]byte, bool) {
	body := event.Body()
	r := serialReader{b: body}
	r.unsigned()
	version := body[:len(body)-len(r.b)]
	size := r.unsigned()
	old, ok := taggedField(body, fieldLength)
	if !ok || size != uint64(len(body)) {
		return b, false
	}
	at := cap(body) - cap(old) // old is a subslice of body
	before, after := body[len(body)-len(r.b):at], body[at+len(old):]
	var message []byte
	for n := -1; n != len(message); {
		n = len(message)
		message = append(appendUnsigned(append(message[:0], version...), uint64(n)), before...)
		message = append(appendUnsigned(message, uint64(HeaderSize+n+ChecksumSize+rest)), after...)
	}
	return AppendEvent(b, event.Header(), message, 0), true
}

// appendUnsigned appends a variable-length integer below 1<<56; see serialReader.unsigned.
func appendUnsigned(b []byte, v uint64) []byte {
	n := max(1, (bits.Len64(v)+6)/7)
	return binary.LittleEndian.AppendUint64(b, v<<n|(1<<(n-1)-1))[:len(b)+n]
}

// serialReader reads values in the mysql::serialization format. At the first truncated or invalid
// value, it sets the field serialReader.bad, and all later reads return zero.
type serialReader struct {
	b   []byte
	bad bool
}

// field reads one field of a tagged GTID event, and returns its ID and its encoded value.
func (r *serialReader) field() (id uint64, value serialReader) {
	id = r.unsigned()
	from := r.b
	switch id {
	case fieldFlags:
		r.byte()
	case fieldUUID:
		for range len(gtid.UUID{}) {
			r.byte()
		}
	case fieldTag:
		r.text()
	default:
		r.unsigned()
	}
	return id, serialReader{b: from[:len(from)-len(r.b)]}
}

// unsigned reads a variable-length integer. The number of trailing 1 bits in the first byte tells
// how many more bytes follow. A 0 bit terminates the run of 1 bits, unless all 8 bits are set.
func (r *serialReader) unsigned() uint64 {
	if r.bad || len(r.b) == 0 {
		r.bad = true
		return 0
	}
	extra := bits.TrailingZeros8(^r.b[0])
	if len(r.b) < 1+extra {
		r.bad = true
		return 0
	}
	var full [8]byte
	if extra == 8 {
		copy(full[:], r.b[1:9])
	} else {
		copy(full[:], r.b[:1+extra])
	}
	v := binary.LittleEndian.Uint64(full[:])
	if extra < 8 {
		v >>= extra + 1
	}
	r.b = r.b[1+extra:]
	return v
}

// signed reads a variable-length integer whose lowest bit is the sign.
func (r *serialReader) signed() int64 {
	v := r.unsigned()
	if v&1 != 0 {
		return -int64(v>>1) - 1
	}
	return int64(v >> 1)
}

// putSigned overwrites an encoded signed integer in place, and reports whether v fits. A small
// value is padded to the existing width.
func putSigned(over []byte, v int64) bool {
	u, n := uint64(v)<<1, len(over) // callers never pass a negative value
	if n < 9 {
		if u>>(7*n) != 0 {
			return false
		}
		u = u<<n | (1<<(n-1) - 1)
	} else {
		over[0] = 0xff
		over = over[1:]
	}
	for i := range over {
		over[i] = byte(u >> (8 * i))
	}
	return true
}

func (r *serialReader) byte() byte {
	v := r.unsigned()
	if v > 0xff {
		r.bad = true
	}
	return byte(v)
}

func (r *serialReader) text() string {
	n := r.unsigned()
	if r.bad || n > uint64(len(r.b)) {
		r.bad = true
		return ""
	}
	s := string(r.b[:n])
	r.b = r.b[n:]
	return s
}

// AppendGTID appends a classic (untagged) GTID event, so the GTID must have no tag. The parameter
// position is the offset of the event in its file, or 0 if the event belongs to no file.
func AppendGTID(b []byte, t Transaction, serverID uint32, now time.Time, position uint32) []byte {
	if t.GTID.Tag != "" {
		panic("binlog: a classic GTID event cannot hold the tag " + t.GTID.Tag)
	}
	le := binary.LittleEndian
	b, start := open(b, Header{Timestamp: unix(now), Type: GTID, ServerID: serverID})
	var flags byte
	if t.Statements {
		flags = mayHaveStatements
	}
	b = append(b, flags)
	b = append(b, t.GTID.UUID[:]...)
	b = le.AppendUint64(b, uint64(t.GTID.GNO))
	b = append(b, clockType)
	b = le.AppendUint64(b, uint64(t.LastCommitted))
	b = le.AppendUint64(b, uint64(t.SequenceNumber))
	const oneTimestamp = 1<<55 - 1
	micros := le.AppendUint64(nil, uint64(now.UnixMicro())&oneTimestamp)
	b = append(b, micros[:7]...)
	b = wire.AppendLenenc(b, t.Length)
	b = le.AppendUint32(b, 80400) // server version that the transaction needs
	return Seal(b, start, position)
}

// AppendEvent appends an event with the given header and body. It fills in the size and the CRC32.
// If the given position is not 0, it also fills in the end position.
func AppendEvent(b []byte, h Header, body []byte, position uint32) []byte {
	b, start := open(b, h)
	b = append(b, body...)
	return Seal(b, start, position)
}
