package sessiondiff

import (
	"bytes"
	"compress/zlib"
	"fmt"
	"io"
	"sync"

	"github.com/klauspost/compress/zstd"
)

// After the login, the compressed protocol carries the packets in chunks:
//
//	length of the data u24 | sequence number u8 | uncompressed length u24 | data
//
// An uncompressed length of 0 means that the data is not compressed. Like the MySQL client library,
// the connection checks the sequence numbers of the chunks, and not those of the packets in them.

const (
	minCompressed = 50 // clients send shorter packets uncompressed
	zstdLevel     = 3
)

// All connections share the codecs, which are large. Their constructors fail only for bad options.
var (
	zstdEncoder, _ = zstd.NewWriter(nil)
	zstdDecoder, _ = zstd.NewReader(nil)
	zlibWriters    = sync.Pool{New: func() any { return zlib.NewWriter(nil) }}
)

// chunk returns the chunk that holds a packet.
func (c *conn) chunk(packet []byte) []byte {
	data, size := packet, 0
	if len(packet) >= minCompressed {
		data, size = c.compress(packet), len(packet)
	}
	header := le.AppendUint32(nil, uint32(len(data))|uint32(c.sequence)<<24)
	return append(le.AppendUint32(header, uint32(size))[:7], data...)
}

func (c *conn) compress(p []byte) []byte {
	if !c.has(capZlib) {
		return zstdEncoder.EncodeAll(p, nil)
	}
	var out bytes.Buffer
	w := zlibWriters.Get().(*zlib.Writer)
	defer zlibWriters.Put(w)
	w.Reset(&out)
	_, _ = w.Write(p) // writing to memory cannot fail
	_ = w.Close()
	return out.Bytes()
}

func (c *conn) decompress(p []byte) ([]byte, error) {
	if !c.has(capZlib) {
		return zstdDecoder.DecodeAll(p, nil)
	}
	r, err := zlib.NewReader(bytes.NewReader(p))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(r)
}

// chunkReader reads the uncompressed contents of a connection's chunks.
type chunkReader struct {
	conn *conn
	rest []byte
}

func (r *chunkReader) Read(p []byte) (n int, err error) {
	if len(r.rest) == 0 {
		r.rest, err = r.conn.readChunk()
	}
	n = copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, err
}

func (c *conn) readChunk() ([]byte, error) {
	var header [8]byte
	if _, err := io.ReadFull(c.in, header[:7]); err != nil {
		return nil, err
	}
	data := make([]byte, le.Uint32(header[:])&0xffffff)
	if _, err := io.ReadFull(c.in, data); err != nil {
		return nil, err
	}
	if header[3] != c.sequence {
		return nil, fmt.Errorf("%w: chunk %.80q has sequence number %d, want %d", errProtocol, data, header[3], c.sequence)
	}
	c.sequence++
	size := int(le.Uint32(header[4:]))
	if size == 0 {
		return data, nil
	}
	data, err := c.decompress(data)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errProtocol, err)
	}
	if len(data) != size {
		return nil, fmt.Errorf("%w: chunk of %d bytes, want %d", errProtocol, len(data), size)
	}
	return data, nil
}
