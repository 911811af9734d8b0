package wire

import (
	"bufio"
	"bytes"
	"compress/zlib"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"

	"github.com/klauspost/compress/zstd"
)

// Compressed is a client connection that uses the compressed protocol after authentication. Each
// direction is then a stream of chunks:
//
//	length of the data u24 | sequence number u8 | uncompressed length u24 | data
//
// Packets may begin and end anywhere in that stream. An uncompressed length of 0 means that the
// data is not compressed. The numbers of a response's chunks continue those of the command;
// see AnswerLastChunk.
//
// One goroutine may read while others write.
type Compressed struct {
	net.Conn
	zstd bool

	decompressing atomic.Bool // incoming data is compressed
	loginEnding   atomic.Bool // the next Write contains the end of the login

	writing     sync.Mutex
	compressing bool // outgoing data is compressed

	received atomic.Uint32 // sequence number of the last chunk that was read
	sequence atomic.Uint32 // the next chunk that is written has this sequence number plus 1
	in       *bufio.Reader // nil until compressed data arrives
	chunk    io.Reader     // the rest of the current chunk; nil between chunks
	release  func()        // returns the decompressor to its pool
	out      bytes.Buffer
}

const (
	compressedHeader = 7
	// chunkSize is how much data is compressed at a time. The server uses the same size.
	chunkSize = 16 << 10
	// minCompressSize is the smallest chunk worth compressing. The server uses the same limit.
	minCompressSize = 50
	// readBufferSize is the size in bytes of the buffer for incoming data. It is large enough for
	// most commands.
	readBufferSize = 512
)

var errCompressed = errors.New("compressed data cannot be read")

// NewCompressed wraps a client connection. The capability flags that the client and the server have
// negotiated select zlib or zstd.
func NewCompressed(c net.Conn, capabilities uint32) *Compressed {
	return &Compressed{Conn: c, zstd: capabilities&CapCompress == 0}
}

// LoggedIn switches the connection to the compressed protocol. Call it just before the Write that
// sends the client the last response of the login. That Write is still uncompressed, but all later
// data is compressed, in both directions. Only the first call has an effect.
func (c *Compressed) LoggedIn() {
	if !c.decompressing.Swap(true) {
		c.loginEnding.Store(true)
	}
}

// AnswerLastChunk numbers the following writes as the response to the last chunk that was read.
// Reading alone does not change the numbering, because a client can send its next command before it
// has received the previous response.
func (c *Compressed) AnswerLastChunk() { c.sequence.Store(c.received.Load()) }

// AnswerNextChunk numbers the following writes as the response to a command of one chunk that has
// not been read yet.
func (c *Compressed) AnswerNextChunk() { c.sequence.Store(0) }

// CloseWrite shuts down the writing side of the connection.
func (c *Compressed) CloseWrite() error {
	if h, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return h.CloseWrite()
	}
	return nil
}

// Read implements net.Conn.
func (c *Compressed) Read(b []byte) (int, error) {
	if !c.decompressing.Load() {
		n, err := c.Conn.Read(b)
		if n == 0 || !c.decompressing.Load() {
			return n, err
		}
		c.in = bufio.NewReaderSize(io.MultiReader(bytes.NewReader(bytes.Clone(b[:n])), c.Conn), readBufferSize)
	}
	if c.in == nil {
		c.in = bufio.NewReaderSize(c.Conn, readBufferSize)
	}
	for len(b) > 0 {
		if c.chunk == nil {
			if err := c.begin(); err != nil {
				return 0, err
			}
		}
		n, err := c.chunk.Read(b)
		if errors.Is(err, io.EOF) {
			c.end()
			err = nil
		}
		if err != nil {
			return 0, fmt.Errorf("decompress: %w: %w", errCompressed, err)
		}
		if n > 0 {
			return n, nil
		}
	}
	return 0, nil
}

// begin reads the header of the next chunk.
func (c *Compressed) begin() error {
	h, err := c.in.Peek(compressedHeader)
	if err != nil {
		if len(h) > 0 {
			err = unexpected(err)
		}
		return err
	}
	size, unpacked := int64(PayloadLen(h)), int64(PayloadLen(h[4:]))
	c.received.Store(uint32(h[3]))
	_, _ = c.in.Discard(compressedHeader) // cannot fail after Peek
	data := io.LimitReader(c.in, size)
	if unpacked == 0 {
		c.chunk, c.release = data, nil
		return nil
	}
	var r io.Reader
	if c.zstd {
		r, c.release, err = unpackZstd(data)
	} else {
		r, c.release, err = unpackZlib(data)
	}
	if err != nil {
		return fmt.Errorf("decompress: %w: %w", errCompressed, err)
	}
	c.chunk = &chunkReader{r, unpacked, data}
	return nil
}

func (c *Compressed) end() {
	c.chunk = nil
	if c.release != nil {
		c.release()
		c.release = nil
	}
}

// chunkReader reads the uncompressed data of one chunk, exactly as many bytes as the chunk's header
// specifies. It returns io.EOF together with the last bytes, so the caller can return the
// decompressor to its pool at once. If io.EOF came only in the next call, an idle session would
// keep the decompressor.
type chunkReader struct {
	unpacked io.Reader
	left     int64
	data     io.Reader
}

func (p *chunkReader) Read(b []byte) (int, error) {
	n, err := io.ReadAtLeast(p.unpacked, b[:min(int64(len(b)), p.left)], 1)
	if err != nil {
		return 0, unexpected(err)
	}
	if p.left -= int64(n); p.left > 0 {
		return n, nil
	}
	if more, err := io.Copy(io.Discard, io.LimitReader(p.unpacked, 1)); more > 0 || err != nil { // reading to the end also verifies the checksum
		return 0, errors.Join(errCompressed, err)
	}
	if _, err := io.Copy(io.Discard, p.data); err != nil {
		return 0, err
	}
	return n, io.EOF
}

func unexpected(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

// Write implements net.Conn.
func (c *Compressed) Write(b []byte) (int, error) {
	c.writing.Lock()
	defer c.writing.Unlock()
	if !c.compressing {
		c.compressing = c.loginEnding.Load()
		return c.Conn.Write(b)
	}
	c.out.Reset()
	for rest := b; len(rest) > 0; {
		chunk := rest[:min(len(rest), chunkSize)]
		rest = rest[len(chunk):]
		if err := c.appendChunk(chunk); err != nil {
			return 0, err
		}
	}
	if _, err := c.Conn.Write(c.out.Bytes()); err != nil {
		return 0, err
	}
	if c.out.Cap() > chunkSize { // do not keep a large buffer in an idle session
		c.out = bytes.Buffer{}
	}
	return len(b), nil
}

// appendChunk appends a chunk with its header to c.out. It compresses the chunk if the chunk has at
// least minCompressSize bytes, and compression saves space.
func (c *Compressed) appendChunk(chunk []byte) error {
	at := c.out.Len()
	c.out.Write(make([]byte, compressedHeader))
	unpacked := len(chunk)
	if unpacked >= minCompressSize {
		if err := c.compress(chunk); err != nil {
			return fmt.Errorf("compress: %w", err)
		}
	}
	if size := c.out.Len() - at - compressedHeader; size == 0 || size >= unpacked {
		c.out.Truncate(at + compressedHeader)
		c.out.Write(chunk)
		unpacked = 0
	}
	h, size := c.out.Bytes()[at:], c.out.Len()-at-compressedHeader
	h[0] = byte(size)
	h[1] = byte(size >> 8)
	h[2] = byte(size >> 16)
	binary.LittleEndian.PutUint32(h[3:], uint32(unpacked)<<8|uint32(byte(c.sequence.Add(1))))
	return nil
}

func (c *Compressed) compress(chunk []byte) error {
	if c.zstd {
		e := zstdWriters.Get().(*zstd.Encoder)
		defer zstdWriters.Put(e)
		c.out.Write(e.EncodeAll(chunk, c.out.AvailableBuffer()))
		return nil
	}
	w := zlibWriters.Get().(*zlib.Writer)
	defer zlibWriters.Put(w)
	w.Reset(&c.out)
	if _, err := w.Write(chunk); err != nil {
		return err
	}
	return w.Close()
}

// Compressors and decompressors use a lot of memory, so they are taken from a pool for each chunk.
var (
	zlibWriters = sync.Pool{New: func() any { return zlib.NewWriter(io.Discard) }}
	zstdWriters = sync.Pool{New: func() any {
		e, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(chunkSize), zstd.WithLowerEncoderMem(true))
		if err != nil {
			panic(fmt.Sprintf("wire: create a zstd writer: %v", err)) // only invalid options can cause this error
		}
		return e
	}}
	zlibReaders, zstdReaders sync.Pool
)

func unpackZlib(data io.Reader) (io.Reader, func(), error) {
	r, _ := zlibReaders.Get().(io.ReadCloser)
	var err error
	if r == nil {
		r, err = zlib.NewReader(data)
	} else {
		err = r.(zlib.Resetter).Reset(data, nil)
	}
	if err != nil {
		return nil, nil, err
	}
	return r, func() { zlibReaders.Put(r) }, nil
}

// maxZstdWindow limits the memory that a client can make the decoder use. A chunk is at most 16
// MiB.
const maxZstdWindow = 16 << 20

func unpackZstd(data io.Reader) (io.Reader, func(), error) {
	r, _ := zstdReaders.Get().(*zstd.Decoder)
	if r == nil {
		var err error
		if r, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(maxZstdWindow)); err != nil {
			return nil, nil, err
		}
	}
	if err := r.Reset(data); err != nil {
		return nil, nil, err
	}
	return r, func() {
		_ = r.Reset(nil) // the pooled decoder must not retain the connection
		zstdReaders.Put(r)
	}, nil
}
