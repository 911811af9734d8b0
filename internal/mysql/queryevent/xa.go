package queryevent

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/klauspost/compress/zstd"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
)

// A two-phase XA transaction appears in the binary log as two transactions, each with a GTID:
//
//	XA START X'..',X'..',N | rows | XA END .. | XA_PREPARE event          the prepared rows
//	XA COMMIT X'..',X'..',N   or   XA ROLLBACK X'..',X'..',N              the decision
//
// XA COMMIT .. ONE PHASE is a single transaction that differs from the first form only by one byte
// in its last event. The first form may be entirely inside a compressed payload.

// XAKind classifies a transaction by its role in XA.
type XAKind uint8

// The kinds of transaction.
const (
	XANone     XAKind = iota
	XAPrepared        // prepared rows, awaiting commit or rollback
	XAOnePhase        // rows committed in one phase
	XADecided         // the commit or rollback of prepared rows
	numXAKinds = iota
)

const (
	// maxXAQuery limits the size of the statements that are examined. An XA identifier has at most
	// 128 bytes, or twice that in hexadecimal.
	maxXAQuery = 4096
	// maxZstdWindow limits the memory for reading a compressed payload. It suffices for the highest
	// compression level; a larger window is an error.
	maxZstdWindow = 128 << 20
)

// errPayload is returned for a malformed compressed payload.
var errPayload = errors.New("malformed payload")

// XAReader classifies transactions by XAKind. Reusing it saves decompression memory. The zero value
// is ready to use. It is not safe for concurrent use.
type XAReader struct {
	br *bufio.Reader
	z  *zstd.Decoder

	id   string // the transaction's identifier, as in SQL: X'..',X'..',N
	kind XAKind
	rows bool
}

// Close releases the resources used for decompression.
func (x *XAReader) Close() {
	if x.z != nil {
		x.z.Close()
	}
}

// Read returns the XA identifier and kind of the transaction whose events r supplies. For a non-XA
// transaction, it stops at the first event after the GTID event.
func (x *XAReader) Read(r io.Reader) (id string, kind XAKind, err error) {
	x.id, x.kind, x.rows = "", XANone, false
	if x.br == nil {
		x.br = bufio.NewReader(nil)
	}
	x.br.Reset(r)
	if err := x.events(x.br, binlog.ChecksumSize); err != nil {
		return "", XANone, fmt.Errorf("read XA transaction: %w", err)
	}
	if x.kind == XANone {
		return "", XANone, nil // incomplete, or not an XA transaction
	}
	return x.id, x.kind, nil
}

// HasRows reports whether the XA transaction of the last Read changes rows.
func (x *XAReader) HasRows() bool { return x.rows }

// events reads events until they end, or until they are known not to be an XA transaction. Events
// inside a payload have no checksums.
func (x *XAReader) events(br *bufio.Reader, checksum int) error {
	for x.kind == XANone {
		head, err := br.Peek(binlog.HeaderSize)
		if errors.Is(err, io.EOF) && len(head) == 0 {
			return nil
		}
		if err != nil {
			return err
		}
		h, err := binlog.ParseHeader(head)
		if err != nil {
			return err
		}
		more, err := x.event(br, h, checksum)
		if err != nil || !more {
			return err
		}
	}
	return nil
}

// event reads one event, and reports whether the next one matters.
func (x *XAReader) event(br *bufio.Reader, h binlog.Header, checksum int) (more bool, err error) {
	size := int(h.Size) - binlog.HeaderSize
	_, _ = br.Discard(binlog.HeaderSize) // peeked: cannot fail
	switch {
	case h.Type == binlog.GTID, h.Type == binlog.GTIDTagged:
	case h.Type == binlog.TransactionPayload && checksum != 0:
		return false, x.payload(io.LimitReader(br, int64(size-checksum)))
	case h.Type == binlog.Query && size <= maxXAQuery && size > checksum:
		body := make([]byte, size)
		if _, err := io.ReadFull(br, body); err != nil {
			return false, err
		}
		sql, _ := queryText(body[:size-checksum])
		return x.query(sql), nil
	case h.Type == binlog.XAPrepare && x.id == "":
		return false, errors.New("XA_PREPARE event without XA START")
	case h.Type == binlog.XAPrepare && size > checksum:
		onePhase, err := br.ReadByte()
		x.kind = XAPrepared
		if onePhase != 0 {
			x.kind = XAOnePhase
		}
		return false, err
	case x.id == "":
		return false, nil
	case h.Type == binlog.TableMap:
		x.rows = true
	}
	_, err = br.Discard(size)
	return true, err
}

func (x *XAReader) query(sql string) (more bool) {
	for prefix, kind := range map[string]XAKind{"XA START ": XANone, "XA COMMIT ": XADecided, "XA ROLLBACK ": XADecided} {
		if id, ok := strings.CutPrefix(sql, prefix); ok && x.id == "" {
			x.id, x.kind = id, kind
			return kind == XANone
		}
	}
	return x.id != ""
}

// A payload starts with a list of fields, which a field of type 0 terminates.
//
//	+-----------+-------------+-------+-----+-----------+---------+
//	| type      | length      | value | ... | 0         | payload |
//	| packed    | packed      |       |     |           |         |
//	+-----------+-------------+-------+-----+-----------+---------+
const (
	payloadEnd         = 0
	payloadCompression = 2
	payloadZstd        = 0
	payloadPlain       = 255
	maxPayloadFields   = 16
)

func (x *XAReader) payload(r io.Reader) error {
	br := bufio.NewReader(r)
	compression := uint64(payloadZstd)
	for range maxPayloadFields {
		field, err := readPacked(br)
		if err != nil {
			return err
		}
		if field == payloadEnd {
			return x.payloadEvents(br, compression)
		}
		n, err := readPacked(br)
		if err != nil {
			return err
		}
		if n > 9 {
			return fmt.Errorf("field %d of %d bytes: %w", field, n, errPayload)
		}
		value := make([]byte, n)
		if _, err := io.ReadFull(br, value); err != nil {
			return err
		}
		if field == payloadCompression {
			if compression, err = readPacked(bufio.NewReader(bytes.NewReader(value))); err != nil {
				return err
			}
		}
	}
	return fmt.Errorf("more than %d fields: %w", maxPayloadFields, errPayload)
}

// payloadEvents reads the events in a payload.
func (x *XAReader) payloadEvents(br *bufio.Reader, compression uint64) error {
	switch compression {
	case payloadPlain:
		return x.events(br, 0)
	case payloadZstd:
	default:
		return fmt.Errorf("compression of type %d: %w", compression, errPayload)
	}
	if x.z == nil {
		z, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(maxZstdWindow))
		if err != nil {
			return err
		}
		x.z = z
	}
	if err := x.z.Reset(br); err != nil {
		return err
	}
	return x.events(bufio.NewReader(x.z), 0)
}

// readPacked reads a length-encoded integer of the client protocol.
func readPacked(br *bufio.Reader) (uint64, error) {
	b, err := br.ReadByte()
	if err != nil {
		return 0, err
	}
	n := 0
	switch b {
	case 0xfb, 0xff:
		return 0, fmt.Errorf("packed integer: %w", errPayload)
	case 0xfc:
		n = 2
	case 0xfd:
		n = 3
	case 0xfe:
		n = 8
	default:
		return uint64(b), nil
	}
	var full [8]byte
	_, err = io.ReadFull(br, full[:n])
	return binary.LittleEndian.Uint64(full[:]), err
}

// MayBeXA reports whether the transaction that begins with events is an XA transaction, or cannot
// be classified from these bytes. It is cheap and does not allocate.
func MayBeXA(events []byte) bool {
	for range 2 { // the GTID and what follows it
		if len(events) < binlog.HeaderSize {
			return true
		}
		h, err := binlog.ParseHeader(events)
		if err != nil {
			return false
		}
		switch h.Type {
		case binlog.GTID, binlog.GTIDTagged:
			events = events[min(int(h.Size), len(events)):]
			continue
		case binlog.TransactionPayload:
			return true
		case binlog.Query:
			if h.Size > binlog.HeaderSize+maxXAQuery || h.Size < binlog.HeaderSize+binlog.ChecksumSize {
				return false
			}
			return len(events) < int(h.Size) ||
				bytes.HasPrefix(queryBytes(events[binlog.HeaderSize:h.Size-binlog.ChecksumSize]), []byte("XA "))
		}
		return false
	}
	return false
}
