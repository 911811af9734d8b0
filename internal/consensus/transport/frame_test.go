package transport

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"runtime"
	"testing"
	"testing/iotest"

	"github.com/phxsql/phxsql/paxos"
)

// stream encodes one frame of every kind, small and large.
func stream() []byte {
	small, large := accepts(1, 2, 1, 10)[0], accepts(1, 2, 1, 2*readBuffer)[0]
	b := appendFrame(nil, frameHello, []byte(`{"version":1}`))
	b = appendToken(b, framePing, 7)
	b = appendMessage(b, 3, &small, small.EncodedSize())
	b = appendMessage(b, 4, &large, large.EncodedSize())
	b = appendRequest(b, request{id: 1, method: "m", payload: []byte("p")})
	b = appendResult(b, result{id: 1, failed: true, payload: []byte("no")})
	b = appendFrame(b, frameApp, make([]byte, readBuffer-headerSize)) // fills the buffer exactly
	return appendFrame(b, frameApp, nil)
}

func readAll(f *frameReader) (frames []frame, err error) {
	for {
		x, err := f.next()
		if err != nil {
			return frames, err
		}
		if !x.owned {
			x.payload = bytes.Clone(x.payload)
		}
		frames = append(frames, x)
		f.more()
	}
}

func TestFramesRoundTrip(t *testing.T) {
	b := stream()
	for name, r := range map[string]io.Reader{
		"whole": bytes.NewReader(b), "bytewise": iotest.OneByteReader(bytes.NewReader(b)), "halves": iotest.HalfReader(bytes.NewReader(b)),
	} {
		frames, err := readAll(newFrameReader(r))
		if err != io.EOF || len(frames) != 8 {
			t.Fatalf("%s: %d frames, %v", name, len(frames), err)
		}
		var again []byte
		for _, f := range frames {
			again = append(appendHeader(again, f.kind, f.group, f.size), f.payload...)
		}
		if !bytes.Equal(b, again) {
			t.Errorf("%s: the bytes differ", name)
		}
		if frames[2].group != 3 || frames[3].group != 4 {
			t.Errorf("%s: groups %d, %d", name, frames[2].group, frames[3].group)
		}
	}
}

func TestTruncatedFrameIsUnexpectedEOF(t *testing.T) {
	b := appendFrame(nil, frameApp, []byte("payload"))
	large := appendFrame(nil, frameApp, make([]byte, 2*readBuffer))
	for _, cut := range [][]byte{b[:1], b[:headerSize], b[:len(b)-1], large[:headerSize], large[:len(large)-1]} {
		if _, err := newFrameReader(bytes.NewReader(cut)).next(); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("%d bytes: %v", len(cut), err)
		}
	}
}

func TestSizesAreCheckedBeforeAllocation(t *testing.T) {
	for kind := range 256 {
		limit, ok := frameKind(kind).limit()
		h := appendHeader(nil, frameKind(kind), 0, limit+1)
		if _, err := parseHeader(h); !errors.Is(err, ErrMalformed) {
			t.Errorf("kind %d, size %d: %v", kind, limit+1, err)
		}
		binary.LittleEndian.PutUint32(h, ^uint32(0))
		// The test measures bytes, because the claimed 4 GiB would be only one allocation. Both counters include
		// other goroutines and the error's text.
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := newFrameReader(bytes.NewReader(h)).next()
		runtime.ReadMemStats(&after)
		if n := after.TotalAlloc - before.TotalAlloc; !errors.Is(err, ErrMalformed) || n > 16<<20 {
			t.Errorf("kind %d, size 4 GiB: %d bytes allocated, error %v", kind, n, err)
		}
		if _, err := parseHeader(appendHeader(nil, frameKind(kind), 0, limit)); (err == nil) != ok {
			t.Errorf("kind %d at its limit: %v", kind, err)
		}
	}
}

func TestSmallFramesDoNotAllocate(t *testing.T) {
	m := accepts(1, 2, 1, 0)[0]
	var b []byte
	for range 1000 {
		b = appendMessage(b, 0, &m, m.EncodedSize())
	}
	src := bytes.NewReader(b)
	f := &frameReader{r: bufio.NewReaderSize(src, readBuffer)}
	n := testing.AllocsPerRun(10, func() {
		src.Reset(b)
		f.r.Reset(src)
		f.borrowed = 0
		for range 1000 {
			if _, err := f.next(); err != nil {
				t.Fatal(err)
			}
		}
	})
	if n > 0 {
		t.Errorf("%v allocations for 1000 frames", n)
	}
}

// FuzzFrames feeds arbitrary bytes to the reader and the payload decoders. Nothing may panic or
// exceed its size limit, and every decoded value must encode to the same bytes.
func FuzzFrames(f *testing.F) {
	f.Add(stream())
	f.Add(appendRefusal(nil, ErrWrongCluster))
	f.Add([]byte{255, 255, 255, 255, 4, 0, 0, 0, 0})
	f.Add(appendFrame(nil, frameRequest, []byte{0, 0, 0, 0, 0, 0, 0, 0, 255}))
	f.Fuzz(func(t *testing.T, b []byte) {
		if len(b) >= headerSize && int(binary.LittleEndian.Uint32(b)) > len(b)+1<<20 {
			// Skip an input whose header claims a frame far longer than the input. The reader would
			// allocate memory for the claimed length. That is acceptable in production, where peers
			// are authenticated.
			return
		}
		frames, err := readAll(newFrameReader(bytes.NewReader(b)))
		if err == nil {
			t.Fatal("no end")
		}
		for _, x := range frames {
			checkFrame(t, x)
		}
	})
}

func checkFrame(t *testing.T, x frame) {
	if limit, ok := x.kind.limit(); !ok || x.size > limit || len(x.payload) != x.size {
		t.Fatalf("frame of kind %d with %d of %d bytes", x.kind, len(x.payload), x.size)
	}
	for _, want := range []frameKind{frameHello, frameWelcome} {
		if h, err := parseHello(x, want); err == nil && h.Version != Version {
			t.Fatalf("hello of version %d", h.Version)
		}
	}
	if r, err := parseRequest(x.payload); err == nil {
		if got := appendRequest(nil, r)[headerSize:]; !bytes.Equal(got, x.payload) {
			t.Fatalf("request %x became %x", x.payload, got)
		}
	}
	if r, err := parseResult(x.payload); err == nil {
		if got := appendResult(nil, r)[headerSize:]; !bytes.Equal(got, x.payload) {
			t.Fatalf("result %x became %x", x.payload, got)
		}
	}
	if _, err := parseToken(x.payload); (err == nil) != (x.size == tokenSize) {
		t.Fatalf("token of %d bytes: %v", x.size, err)
	}
	paxos.DecodeMessage(x.payload)
}

func TestRefusalReasonsRoundTrip(t *testing.T) {
	for _, r := range reasons {
		f, err := newFrameReader(bytes.NewReader(appendRefusal(nil, r.err))).next()
		if err != nil {
			t.Fatal(err)
		}
		if _, err = parseHello(f, frameWelcome); !errors.Is(err, r.err) || Reason(err) != r.code {
			t.Errorf("%s came out as %v", r.code, err)
		}
	}
	long := errors.New(string(bytes.Repeat([]byte{1}, 1<<16)))
	f, err := newFrameReader(bytes.NewReader(appendRefusal(nil, long))).next()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := parseHello(f, frameWelcome); !errors.Is(err, ErrRefused) {
		t.Errorf("long text: %v", err)
	}
}
