package protocol

import (
	"bytes"
	"slices"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// adder is an Observer that adds a fixed list of session state changes to every result.
type adder struct {
	Observer
	earlier []byte
}

func (a adder) Result(r *Result) { r.AddChanges(a.earlier) }
func (adder) Done(uint16)        {}

func TestSessionStateChangesCanBeAddedToOKPackets(t *testing.T) {
	variable := func(name, value string) []byte {
		return wire.AppendString([]byte{byte(TrackVariable)}, wire.AppendString(wire.AppendString(nil, name), value))
	}
	response := func(changes ...[]byte) (b []byte) {
		for i, c := range changes {
			r := Result{Info: []byte("info"), Changes: c}
			if c != nil {
				r.Status |= wire.StatusStateChanged
			}
			if i < len(changes)-1 {
				r.Status |= wire.StatusMoreResults
			}
			b = wire.AppendPacket(b, byte(i+1), r.Append(nil))
		}
		return b
	}
	old := variable("a", "old")
	newer := variable("a", "new")
	other := variable("b", "1")
	want := response(newer, old, slices.Concat(old, other), newer)
	for cut := range len(response(newer, nil, other, newer)) {
		b, c := response(newer, nil, other, newer), NewConversation(wire.CapSessionTrack, 0, false)
		c.Begin(wire.AppendPacket(nil, 0, []byte{wire.ComQuery}), adder{earlier: old}, nil)
		var got []byte
		for _, part := range [][]byte{b[:cut], b[cut:]} {
			out, _, err := c.FromServer(part)
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, out...)
		}
		if !bytes.Equal(got, want) || c.Pending() {
			t.Fatalf("cut at %d: %q, want %q", cut, got, want)
		}
	}
}
