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

// Compressed is a client's connection whose packets are compressed from the end of the login on. Both
// directions are then a stream of
//
//	length of what follows the header u24 | number u8 | its length when it is unpacked u24 | data
//
// in which packets may begin and end anywhere. A third field of 0 says that the data are as they are.
// The number goes on from the other side's last one.
//
// One goroutine may read while others write.
type Compressed struct {
	net.Conn
	zstd bool

	unpacks atomic.Bool // what comes is compressed
	last    atomic.Bool // the next Write holds the end of the login

	writing sync.Mutex
	packs   bool // what is written is compressed

	number atomic.Uint32 // of the last piece in either direction
	in     *bufio.Reader // nil until something compressed has come
	piece  io.Reader     // the rest of the piece that is being read; nil at its end
	done   func()        // gives back what unpacks it
	out    bytes.Buffer
}

const (
	compressedHeader = 7
	// compressedPiece is how much is packed at once. The server's own pieces are as long.
	compressedPiece = 16 << 10
	// compressedLeast is the server's own limit, too: less is not worth it.
	compressedLeast = 50
	// compressedAhead is enough for most commands.
	compressedAhead = 512
)

var errCompressed = errors.New("compressed data cannot be read")

// NewCompressed returns the connection. Capabilities are those that client and server have agreed on.
func NewCompressed(c net.Conn, capabilities uint32) *Compressed {
	return &Compressed{Conn: c, zstd: capabilities&CapCompress == 0}
}

// LoggedIn says that the next Write holds the end of the login. It does nothing the second time.
func (c *Compressed) LoggedIn() {
	if !c.unpacks.Swap(true) {
		c.last.Store(true)
	}
}

// CloseWrite ends the stream to the client.
func (c *Compressed) CloseWrite() error {
	if h, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return h.CloseWrite()
	}
	return nil
}

// Read is that of a net.Conn.
func (c *Compressed) Read(b []byte) (int, error) {
	if !c.unpacks.Load() {
		n, err := c.Conn.Read(b)
		if n == 0 || !c.unpacks.Load() {
			return n, err
		}
		c.in = bufio.NewReaderSize(io.MultiReader(bytes.NewReader(bytes.Clone(b[:n])), c.Conn), compressedAhead)
	}
	if c.in == nil {
		c.in = bufio.NewReaderSize(c.Conn, compressedAhead)
	}
	for len(b) > 0 {
		if c.piece == nil {
			if err := c.begin(); err != nil {
				return 0, err
			}
		}
		n, err := c.piece.Read(b)
		if errors.Is(err, io.EOF) {
			c.end()
			err = nil
		}
		if err != nil {
			return 0, fmt.Errorf("unpack: %w: %w", errCompressed, err)
		}
		if n > 0 {
			return n, nil
		}
	}
	return 0, nil
}

// begin reads the header of the next piece.
func (c *Compressed) begin() error {
	h, err := c.in.Peek(compressedHeader)
	if err != nil {
		if len(h) > 0 {
			err = unexpected(err)
		}
		return err
	}
	size, unpacked := int64(PayloadLen(h)), int64(PayloadLen(h[4:]))
	c.number.Store(uint32(h[3]))
	_, _ = c.in.Discard(compressedHeader) // they are there
	data := io.LimitReader(c.in, size)
	if unpacked == 0 {
		c.piece, c.done = data, nil
		return nil
	}
	var r io.Reader
	if c.zstd {
		r, c.done, err = unpackZstd(data)
	} else {
		r, c.done, err = unpackZlib(data)
	}
	if err != nil {
		return fmt.Errorf("unpack: %w: %w", errCompressed, err)
	}
	c.piece = &wholePiece{r, unpacked, data}
	return nil
}

func (c *Compressed) end() {
	if c.piece = nil; c.done != nil {
		c.done()
		c.done = nil
	}
}

// wholePiece reads exactly what the header says, and returns its end together with the last bytes, so
// that an idle session has lent nothing.
type wholePiece struct {
	unpacked io.Reader
	left     int64
	data     io.Reader
}

func (p *wholePiece) Read(b []byte) (int, error) {
	n, err := io.ReadAtLeast(p.unpacked, b[:min(int64(len(b)), p.left)], 1)
	if err != nil {
		return 0, unexpected(err)
	}
	if p.left -= int64(n); p.left > 0 {
		return n, nil
	}
	if more, err := io.Copy(io.Discard, io.LimitReader(p.unpacked, 1)); more > 0 || err != nil { // it looks at the checksum, too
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

// Write is that of a net.Conn.
func (c *Compressed) Write(b []byte) (int, error) {
	c.writing.Lock()
	defer c.writing.Unlock()
	if !c.packs {
		c.packs = c.last.Load()
		return c.Conn.Write(b)
	}
	c.out.Reset()
	for rest := b; len(rest) > 0; {
		piece := rest[:min(len(rest), compressedPiece)]
		rest = rest[len(piece):]
		if err := c.pack(piece); err != nil {
			return 0, err
		}
	}
	if _, err := c.Conn.Write(c.out.Bytes()); err != nil {
		return 0, err
	}
	if c.out.Cap() > compressedPiece { // an idle session holds little
		c.out = bytes.Buffer{}
	}
	return len(b), nil
}

// pack appends a piece to out.
func (c *Compressed) pack(piece []byte) error {
	at := c.out.Len()
	c.out.Write(make([]byte, compressedHeader))
	unpacked := len(piece)
	if unpacked >= compressedLeast {
		if err := c.squeeze(piece); err != nil {
			return fmt.Errorf("pack: %w", err)
		}
	}
	if size := c.out.Len() - at - compressedHeader; size == 0 || size >= unpacked {
		c.out.Truncate(at + compressedHeader)
		c.out.Write(piece)
		unpacked = 0
	}
	h, size := c.out.Bytes()[at:], c.out.Len()-at-compressedHeader
	h[0], h[1], h[2] = byte(size), byte(size>>8), byte(size>>16)
	binary.LittleEndian.PutUint32(h[3:], uint32(unpacked)<<8|uint32(byte(c.number.Add(1))))
	return nil
}

func (c *Compressed) squeeze(piece []byte) error {
	if c.zstd {
		e := zstdWriters.Get().(*zstd.Encoder)
		defer zstdWriters.Put(e)
		c.out.Write(e.EncodeAll(piece, c.out.AvailableBuffer()))
		return nil
	}
	w := zlibWriters.Get().(*zlib.Writer)
	defer zlibWriters.Put(w)
	w.Reset(&c.out)
	if _, err := w.Write(piece); err != nil {
		return err
	}
	return w.Close()
}

// What packs and unpacks holds much memory, so it is lent for one piece.
var (
	zlibWriters = sync.Pool{New: func() any { return zlib.NewWriter(io.Discard) }}
	zstdWriters = sync.Pool{New: func() any {
		e, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(compressedPiece), zstd.WithLowerEncoderMem(true))
		if err != nil {
			panic(fmt.Sprintf("mysqlwire: make a zstd writer: %v", err)) // its options are wrong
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

// maxZstdWindow is what a client may have this side keep. The longest piece has 16 MiB.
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
		_ = r.Reset(nil) // it must not keep the connection
		zstdReaders.Put(r)
	}, nil
}
