package wire

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// fakeConn is a connection that reads from in and records writes in out.
type fakeConn struct {
	net.Conn
	in  io.Reader
	out bytes.Buffer
}

func (p *fakeConn) Read(b []byte) (int, error)  { return p.in.Read(b) }
func (p *fakeConn) Write(b []byte) (int, error) { return p.out.Write(b) }

// oneByteReader returns one byte per Read.
type oneByteReader struct{ io.Reader }

func (r oneByteReader) Read(b []byte) (int, error) { return r.Reader.Read(b[:min(len(b), 1)]) }

func TestCompressionRoundTrip(t *testing.T) {
	noise := make([]byte, 100_000)
	rng := rand.New(rand.NewPCG(testenv.Seed(t, 1), 0))
	for i := range noise {
		noise[i] = byte(rng.Uint32())
	}
	for name, capabilities := range map[string]uint32{"zlib": CapCompress | CapZstdCompress, "zstd": CapZstdCompress} {
		from := &fakeConn{}
		w := NewCompressed(from, capabilities)
		w.LoggedIn()
		var want []byte
		for i, b := range [][]byte{[]byte("the end of the login"), []byte("short"), bytes.Repeat([]byte("long "), 30_000), noise, {1}} {
			if n, err := w.Write(b); n != len(b) || err != nil {
				t.Fatal(n, err)
			}
			if i > 0 {
				want = append(want, b...)
			}
			w.LoggedIn()
			if i == 2 && from.out.Len() > 10_000 {
				t.Errorf("%s: %d bytes are packed into %d", name, len(want), from.out.Len())
			}
		}
		rest, plain := bytes.CutPrefix(from.out.Bytes(), []byte("the end of the login"))
		if !plain || rest[3] != 1 {
			t.Errorf("%s: the login's end is %q", name, from.out.Bytes()[:30])
		}
		for _, in := range []io.Reader{bytes.NewReader(rest), oneByteReader{bytes.NewReader(rest)}} {
			r := NewCompressed(&fakeConn{in: in}, capabilities)
			r.LoggedIn()
			if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, want) {
				t.Errorf("%s: %d bytes of %d, %v", name, len(got), len(want), err)
			}
		}
	}
}

// A Read may already be waiting for data when the login ends and compression starts. That Read must
// decompress the next data that arrives.
func TestCompressionStartsDuringBlockedRead(t *testing.T) {
	client, server := net.Pipe()
	c := NewCompressed(server, CapCompress)
	go func() {
		_, _ = client.Write([]byte("login"))
		_, _ = io.ReadFull(client, make([]byte, 2))
		_, _ = client.Write([]byte("\x02\x00\x00\x00\x00\x00\x00me"))
		_ = client.Close()
	}()
	b := make([]byte, 64)
	if n, err := c.Read(b); string(b[:n]) != "login" || err != nil {
		t.Errorf("%q, %v", b[:n], err)
	}
	go func() {
		c.LoggedIn()
		_, _ = c.Write([]byte("OK"))
	}()
	if got, err := io.ReadAll(c); string(got) != "me" || err != nil {
		t.Errorf("%q, %v", got, err)
	}
}

// FuzzCompressed checks that any input is decoded or rejected, and never yields more bytes than its
// headers declare.
func FuzzCompressed(f *testing.F) {
	for _, zstd := range []bool{false, true} {
		p := &fakeConn{}
		w := &Compressed{Conn: p, zstd: zstd, compressing: true}
		_, _ = w.Write(bytes.Repeat([]byte("packet"), 50))
		f.Add(p.out.Bytes(), zstd)
	}
	f.Add([]byte("\x05\x00\x00\x00\xff\xff\xffshort"), false)
	f.Add([]byte("\x01\x00\x00\x00\x00\x00\x00"), false)
	f.Fuzz(func(t *testing.T, b []byte, zstd bool) {
		c := &Compressed{Conn: &fakeConn{in: bytes.NewReader(b)}, zstd: zstd}
		c.decompressing.Store(true)
		declared := int64(len(b))
		for rest := b; len(rest) >= compressedHeader; {
			declared += int64(PayloadLen(rest[4:]))
			rest = rest[min(len(rest), compressedHeader+PayloadLen(rest)):]
		}
		n, err := io.Copy(io.Discard, c)
		if n > declared {
			t.Errorf("%d bytes, the headers say %d", n, declared)
		}
		if err != nil && !errors.Is(err, errCompressed) && !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Error(err)
		}
	})
}
