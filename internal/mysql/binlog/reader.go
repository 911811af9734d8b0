package binlog

import (
	"errors"
	"fmt"
	"io"
)

// maxGTIDEvent is an upper bound on the size of a GTID event, in bytes.
const maxGTIDEvent = 4 << 10

// Reader reads events from a stream in constant memory. It does not read ahead. If the stream ends
// inside an event, its methods return io.ErrUnexpectedEOF.
type Reader struct {
	r        io.Reader
	checksum int // size of each event's checksum; 0 within a transaction payload
	head     [HeaderSize]byte
	left     int // unread bytes of the current event
}

// NewReader returns a Reader for a stream that is at the start of an event.
func NewReader(r io.Reader) *Reader { return &Reader{r: r, checksum: ChecksumSize} }

// Next skips the rest of the current event, and returns the header of the next one. It returns io.EOF
// after the last event.
func (r *Reader) Next() (Header, error) {
	if err := r.Skip(); err != nil {
		return Header{}, err
	}
	if _, err := io.ReadFull(r.r, r.head[:]); err != nil {
		return Header{}, err
	}
	h, err := ParseHeader(r.head[:])
	if err != nil {
		return Header{}, err
	}
	if int(h.Size) < HeaderSize+r.checksum {
		return Header{}, errEventSize
	}
	r.left = int(h.Size) - HeaderSize
	return h, nil
}

// Skip discards the rest of the current event.
func (r *Reader) Skip() error {
	if r.left == 0 {
		return nil
	}
	n, err := io.CopyN(io.Discard, r.r, int64(r.left))
	r.left -= int(n)
	return unexpectedEOF(err)
}

// Body reads the body of the current event. If the body is longer than the given limit, only that
// many bytes are read.
func (r *Reader) Body(limit int) ([]byte, error) {
	body := make([]byte, max(0, min(limit, r.left-r.checksum)))
	return body, r.read(body)
}

// GTIDEvent reads the current event, which must be a GTID event whose body is still unread.
func (r *Reader) GTIDEvent() (Event, error) {
	if h := decodeHeader(r.head[:]); !h.Type.IsGTID() || h.Size > maxGTIDEvent {
		return nil, fmt.Errorf("read GTID event: found a %v event of %d bytes: %w", h.Type, h.Size, ErrMalformed)
	}
	event := make(Event, HeaderSize+r.left)
	return event, r.read(event[copy(event, r.head[:]):])
}

// Payload returns a new Reader for the events inside the current event. The current event must be a
// transaction payload whose body is still unread. The original Reader must not be used afterward.
func (r *Reader) Payload(d *Decompressor) (*Reader, error) {
	if r.checksum == 0 {
		return nil, fmt.Errorf("read payload: nested in another payload: %w", ErrMalformed)
	}
	events, err := d.Open(r.r, int64(r.left-r.checksum))
	return &Reader{r: events}, err
}

func (r *Reader) read(b []byte) error {
	n, err := io.ReadFull(r.r, b)
	r.left -= n
	return unexpectedEOF(err)
}

func unexpectedEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
