package binlog

import (
	"bytes"
	"io"
	"sync"

	"github.com/klauspost/compress/zstd"
)

const (
	// maxWindow limits the size of the zstd window, and thus the memory that is needed to read a
	// compressed payload. It is large enough for the highest compression level. A payload that
	// needs a larger window causes an error.
	maxWindow = 128 << 20
	// maxPayloadHeader is the maximum total size, in bytes, of the fields that precede the events
	// in a payload.
	maxPayloadHeader = 128
	// maxUncompressed limits the result of Uncompressed, in bytes.
	maxUncompressed = 16 << 20
)

// Decompressor reads transaction payloads of any size, one at a time. Reusing a Decompressor saves
// memory. The zero value is ready to use. Call Close after the last use.
type Decompressor struct{ zstd *zstd.Decoder }

// Open returns a reader for the events inside a transaction payload. These events have no
// checksums. The reader r must be at the start of the payload event's body, and size is the length
// of that body.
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
		panic("binlog: create a zstd reader: " + err.Error()) // happens only if the options are invalid
	}
	return d
}

// sharedDecoder returns the zstd decoder that the function Uncompressed uses. The decoder is safe
// for concurrent use.
var sharedDecoder = sync.OnceValue(func() *zstd.Decoder { return newDecoder(zstd.WithDecoderMaxMemory(maxUncompressed)) })

// Uncompressed expands a compressed transaction. Its input is the events that follow the GTID
// event. If the input is a transaction payload event, the result is the events inside it, with
// checksums added. The input is returned unchanged if it is not a payload, is malformed, or expands
// to more than 16 MiB.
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
