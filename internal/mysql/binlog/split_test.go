package binlog

import (
	"bytes"
	"errors"
	"testing"
)

// Splitter finds the same events, regardless of the size of the chunks in which a stream arrives.
func TestSplitterHandlesAnyChunkSize(t *testing.T) {
	var stream []byte
	for _, n := range []int{0, 1, 40, 3} {
		stream = AppendEvent(stream, Header{Type: Query}, make([]byte, n), uint32(len(stream)))
	}
	for size := 1; size <= len(stream); size++ {
		var s Splitter
		var got []byte
		events := 0
		for rest := stream; len(rest) > 0; {
			n := min(size, len(rest))
			err := s.Split(rest[:n], func(h Header, head []byte) error {
				events++
				if h.Type != Query || s.Left() != h.Size-HeaderSize {
					t.Errorf("in chunks of %d: %+v has %d bytes to come", size, h, s.Left())
				}
				got = append(got, head...)
				return nil
			}, func(b []byte) error {
				got = append(got, b...)
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
			if rest = rest[n:]; s.Inside() != (len(rest) > 0) && events == 4 {
				t.Errorf("in chunks of %d: inside an event is %v with %d bytes to come", size, s.Inside(), len(rest))
			}
		}
		if events != 4 || !bytes.Equal(got, stream) {
			t.Fatalf("in chunks of %d: %d events, %d bytes of %d", size, events, len(got), len(stream))
		}
	}
}

func TestSplitterRefusesAnEventShorterThanItsHeader(t *testing.T) {
	var s Splitter
	err := s.Split(make([]byte, HeaderSize), func(Header, []byte) error { return nil }, func([]byte) error { return nil })
	if !errors.Is(err, ErrMalformed) {
		t.Errorf("zeros give %v", err)
	}
}
