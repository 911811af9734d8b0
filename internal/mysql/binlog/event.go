package binlog

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"iter"
)

// ErrTruncated reports that the input ends inside an event. It wraps ErrMalformed.
var ErrTruncated = fmt.Errorf("%w: it is truncated", ErrMalformed)

// These errors are preallocated, so that examining an incomplete transaction does not allocate
// memory.
var (
	errEventSize = fmt.Errorf("%w: its size is out of range", ErrMalformed)
	errNotGTID   = fmt.Errorf("%w: the transaction does not begin with a GTID event", ErrMalformed)
)

// minEventSize is the size of an event without a body.
const minEventSize = HeaderSize + ChecksumSize

// Event is one complete event: header, body and CRC32. Cut and the iterators check its size, but not
// its checksum; see Verify.
type Event []byte

// Type returns the type of the event.
func (e Event) Type() Type { return Type(e[4]) }

// Header returns the header of the event.
func (e Event) Header() Header { return decodeHeader(e) }

// Body returns the bytes between the header and the CRC32.
func (e Event) Body() []byte { return e[HeaderSize : len(e)-ChecksumSize] }

// UpdateChecksum recomputes the CRC32 of an event that has been changed in place.
func (e Event) UpdateChecksum() {
	end := len(e) - ChecksumSize
	binary.LittleEndian.PutUint32(e[end:], crc32.ChecksumIEEE(e[:end]))
}

// Cut returns the event at the start of b, and the bytes after that event. On error, both slices
// are nil.
func Cut(b []byte) (event Event, rest []byte, err error) { return cut(b, minEventSize) }

func cut(b []byte, minSize int) (event, rest []byte, err error) {
	if len(b) < HeaderSize {
		return nil, nil, ErrTruncated
	}
	size := int(binary.LittleEndian.Uint32(b[9:]))
	if size < minSize || size > MaxEventSize {
		return nil, nil, errEventSize
	}
	if size > len(b) {
		return nil, nil, ErrTruncated
	}
	return b[:size], b[size:], nil
}

// CutGTID is like Cut for the start of a transaction, whose first event must be a GTID event.
func CutGTID(events []byte) (event Event, rest []byte, err error) {
	if event, rest, err = Cut(events); err == nil && !event.Type().IsGTID() {
		return nil, nil, errNotGTID
	}
	return event, rest, err
}

// AfterGTID returns the events of a transaction after its GTID event, or nil if CutGTID fails.
func AfterGTID(events []byte) []byte {
	_, rest, _ := CutGTID(events)
	return rest
}

// Peek examines the event at the start of b. It returns the header and as much of the body as b
// contains, and reports whether the event is complete. It returns ErrTruncated only if the header
// is incomplete.
func Peek(b []byte) (h Header, body []byte, complete bool, err error) {
	if len(b) < HeaderSize {
		return Header{}, nil, false, ErrTruncated
	}
	if h = decodeHeader(b); h.Size < minEventSize || h.Size > MaxEventSize {
		return Header{}, nil, false, errEventSize
	}
	return h, b[HeaderSize:min(len(b), int(h.Size)-ChecksumSize)], int(h.Size) <= len(b), nil
}

// Events iterates over the events in b. If b ends inside an event or contains a malformed event,
// the last iteration yields a nil event and an error. For input that arrives in parts, see Splitter
// and Reader.
func Events(b []byte) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		for rest := b; len(rest) > 0; {
			event, after, err := Cut(rest)
			if !yield(event, err) {
				return
			}
			rest = after
		}
	}
}

// LeadingEvents yields the complete events at the start of b, and ignores any bytes after them. Use
// it for the first part of a transaction, or for events that have already been validated.
func LeadingEvents(b []byte) iter.Seq[Event] {
	return func(yield func(Event) bool) {
		for rest := b; ; {
			event, after, err := Cut(rest)
			if err != nil || !yield(event) {
				return
			}
			rest = after
		}
	}
}
