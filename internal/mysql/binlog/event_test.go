package binlog

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"
)

// collect returns the events that Events yields for b, and the error at which it stopped, if any.
func collect(b []byte) (events []Event, last error) {
	for event, err := range Events(b) {
		last = err
		if err == nil {
			events = append(events, event)
		}
	}
	return events, last
}

// pull returns the event bodies that a Reader finds in b, and the error at which the Reader
// stopped.
func pull(b []byte) (bodies [][]byte, err error) {
	for r := NewReader(bytes.NewReader(b)); ; {
		if _, err := r.Next(); err != nil {
			return bodies, err
		}
		body, err := r.Body(len(b))
		if err == nil {
			err = r.Skip()
		}
		if err != nil {
			return bodies, err
		}
		bodies = append(bodies, body)
	}
}

// For every prefix of a real binary log, Events yields the complete events in the prefix. It then
// yields an error, unless the prefix ends at an event boundary.
func TestEventIteratorReportsTruncation(t *testing.T) {
	want := mixed(t)[:8]
	stream := slices.Concat(want...)
	complete, end := 0, 0 // number and total size of the complete events in the prefix
	for n := range len(stream) + 1 {
		if n == end+len(want[complete]) {
			complete, end = complete+1, n
		}
		sliceErr, streamErr := error(nil), io.EOF
		if n > end {
			sliceErr, streamErr = ErrTruncated, io.ErrUnexpectedEOF
		}
		events, err := collect(stream[:n])
		if !errors.Is(err, sliceErr) || len(events) != complete || !bytes.Equal(slices.Concat(events...), stream[:end]) {
			t.Fatalf("%d bytes: Events yields %d events and %v, want %d and %v", n, len(events), err, complete, sliceErr)
		}
		if bodies, err := pull(stream[:n]); !errors.Is(err, streamErr) || len(bodies) != complete {
			t.Fatalf("%d bytes: Reader finds %d events and %v, want %d and %v", n, len(bodies), err, complete, streamErr)
		}
	}
}

// An event that has no room for its checksum is malformed rather than truncated.
func TestEventIteratorRejectsInvalidSizes(t *testing.T) {
	for _, size := range []uint32{0, HeaderSize - 1, HeaderSize, HeaderSize + ChecksumSize - 1, MaxEventSize + 1} {
		b := (&Header{Type: Query, Size: size}).appendTo(nil)
		b = append(b, make([]byte, 100)...)
		_, iterated := collect(b)
		_, pulled := pull(b)
		_, _, _, peeked := Peek(b)
		for _, err := range []error{iterated, pulled, peeked} {
			if !errors.Is(err, ErrMalformed) || errors.Is(err, ErrTruncated) {
				t.Errorf("event of %d bytes: %v", size, err)
			}
		}
	}
}

func TestEventIteratorDoesNotAllocatePerEvent(t *testing.T) {
	allocations := func(b []byte) float64 {
		return testing.AllocsPerRun(10, func() {
			for event, err := range Events(b) {
				if err != nil || len(event.Body()) == 0 {
					return
				}
			}
		})
	}
	events := mixed(t)
	if one, all := allocations(events[0]), allocations(slices.Concat(events...)); all > one {
		t.Errorf("%v allocations for all events, %v for one", all, one)
	}
}

// FuzzIterators checks that all ways to read events agree on any input.
func FuzzIterators(f *testing.F) {
	events := mixed(f)
	for i := range events {
		f.Add(slices.Concat(events[i:min(i+3, len(events))]...))
		f.Add(events[i][:len(events[i])-1])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		events, err := collect(b)
		all := slices.Concat(events...)
		if !bytes.HasPrefix(b, all) || (err == nil) != (len(all) == len(b)) || (err != nil && !errors.Is(err, ErrMalformed)) {
			t.Fatalf("events of %d bytes in %d: %v", len(all), len(b), err)
		}
		if leading := slices.Collect(LeadingEvents(b)); len(leading) != len(events) {
			t.Fatalf("%d leading events, want %d", len(leading), len(events))
		}
		if _, _, complete, _ := Peek(b[len(all):]); complete {
			t.Fatalf("Peek finds an event where Events stops with %v", err)
		}
		bodies, end := pull(b)
		if errors.Is(end, io.EOF) != (err == nil) || !slices.EqualFunc(events, bodies, func(e Event, b []byte) bool { return bytes.Equal(e.Body(), b) }) {
			t.Fatalf("Reader finds %d events and %v, want %d and %v", len(bodies), end, len(events), err)
		}
		if expanded := Uncompressed(b); !bytes.Equal(expanded, b) {
			if _, err := collect(expanded); err != nil {
				t.Fatalf("expanded payload: %v", err)
			}
		}
	})
}

func BenchmarkEvents(b *testing.B) {
	stream := slices.Concat(mixed(b)...)
	b.ReportAllocs()
	for b.Loop() {
		countRowEvents(b, stream)
	}
}

func countRowEvents(b *testing.B, stream []byte) (n int) {
	for event, err := range Events(stream) {
		if err != nil {
			b.Fatal(err)
		}
		if event.Type().IsRows() {
			n++
		}
	}
	return n
}
