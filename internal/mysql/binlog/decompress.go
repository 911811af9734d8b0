package binlog

import (
	"bytes"
	"io"
	"sync"

	"github.com/klauspost/compress/zstd"
)

const (
	// maxWindow limits the memory for reading a compressed payload. It suffices for the highest
	// compression level; a larger window is an error.
	maxWindow = 128 << 20
	// maxPayloadHeader limits the fields that precede the events of a payload.
	maxPayloadHeader = 128
	// maxUncompressed limits the result of Uncompressed, in bytes.
	maxUncompressed = 16 << 20
)

// Decompressor reads transaction payloads of any size, one at a time. Reusing it saves memory. The
// zero value is ready, and must be closed after use.
type Decompressor struct{ zstd *zstd.Decoder }

// Open returns the events in a payload, which have no checksums. The next size bytes of r are the body
// of the payload event.
func (d *Decompressor) Open(r io.Reader, size int64) (io.Reader, error) {
	body, head := io.LimitReader(r, size), make([]byte, min(size, maxPayloadHeader))
	if _, err := io.ReadFull(body, head); err != nil {
		return nil, unexpectedEOF(err)
	}
	compression, first, err := parsePayload(head)
	events := io.MultiReader(bytes.NewReader(first), body)
	if err != nil || compression == compressionNone {
		return events, err
	}
	if d.zstd == nil {
		d.zstd = newDecoder(zstd.WithDecoderMaxWindow(maxWindow))
	}
	return d.zstd, d.zstd.Reset(events)
}

// Close releases the resources used for decompression.
func (d *Decompressor) Close() {
	if d.zstd != nil {
		d.zstd.Close()
	}
}

func newDecoder(limit zstd.DOption) *zstd.Decoder {
	d, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), limit)
	if err != nil {
		panic("binlog: create a zstd reader: " + err.Error()) // the options are invalid
	}
	return d
}

// sharedDecoder returns the decoder of Uncompressed, which is safe for concurrent use.
var sharedDecoder = sync.OnceValue(func() *zstd.Decoder { return newDecoder(zstd.WithDecoderMaxMemory(maxUncompressed)) })

// Uncompressed takes the events of a transaction after its GTID event. If they are a transaction
// payload, it returns the events within it, with checksums. It returns its input if that is not a
// payload, is malformed, or expands to more than 16 MiB.
func Uncompressed(events []byte) []byte {
	payload, rest, err := Cut(events)
	if err != nil || payload.Type() != TransactionPayload || len(rest) > 0 || !Verify(payload) {
		return events
	}
	compression, inner, err := parsePayload(payload.Body())
	if err == nil && compression == compressionZstd {
		inner, err = sharedDecoder().DecodeAll(inner, nil)
	}
	if err != nil || len(inner) == 0 {
		return events
	}
	var expanded, event []byte
	for len(inner) > 0 {
		if event, inner, err = cut(inner, HeaderSize); err != nil {
			return events
		}
		expanded = AppendEvent(expanded, decodeHeader(event), event[HeaderSize:], 0)
	}
	return expanded
}
