package binlog

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

func gtidOf(length uint64) []byte {
	return AppendGTID(nil, Transaction{
		GTID: gtid.GTID{Source: gtid.Source{UUID: gtid.UUID{1}}, GNO: 7}, Length: length, LastCommitted: 3, SequenceNumber: 5,
	}, 9, time.Unix(1_700_000_000, 0), 0)
}

func eventsOf(size int, types ...Type) (b []byte) {
	for _, t := range types {
		b = AppendEvent(b, Header{Timestamp: 1_700_000_000, Type: t, ServerID: 9}, make([]byte, size), 0)
	}
	return b
}

// Pack must update the transaction length in the GTID event, because a replica checks that length.
// The length is a variable-width field, and counts its own bytes too. The tested transaction sizes
// include those at which the field gets wider.
func TestTransactionPayloadRoundTrip(t *testing.T) {
	for size := range 400 {
		others := eventsOf(size, Query, TableMap, WriteRows, XID)
		if size%2 == 1 {
			others = eventsOf(size<<6, Query, TableMap, DeleteRows, UpdateRows, XID)
		}
		event := gtidOf(uint64(len(others)) + 80)
		packed, ok := Pack([]byte("before"), event, others)
		if !ok {
			t.Fatalf("%d bytes each: not packed", size)
		}
		packed = packed[len("before"):]
		h, err := ParseHeader(packed)
		if err != nil {
			t.Fatal(err)
		}
		tx, err := ParseGTID(packed[:h.Size])
		if err != nil || tx.Length != uint64(len(packed)) || tx.GTID.GNO != 7 || tx.SequenceNumber != 5 || !Verify(packed[:h.Size]) {
			t.Fatalf("%d bytes each: %+v (%v), it has %d bytes", size, tx, err, len(packed))
		}
		if want := event[len(event)-8 : len(event)-4]; !bytes.Equal(packed[h.Size-8:h.Size-4], want) {
			t.Fatal("the fields after the length were lost")
		}
		if got := unpacked(t, packed[h.Size:]); !bytes.Equal(got, others) {
			t.Fatalf("%d bytes each: the unpacked events differ", size)
		}
	}
}

// unpacked reads a payload as a replica does, and restores the checksums of its events.
func unpacked(t *testing.T, event []byte) (out []byte) {
	t.Helper()
	h, err := ParseHeader(event)
	if err != nil || h.Type != TransactionPayload || int(h.Size) != len(event) || !Verify(event) || h.ServerID != 9 || h.Timestamp != 1_700_000_000 {
		t.Fatalf("payload event %+v of %d bytes: %v", h, len(event), err)
	}
	c := wire.Cursor{Rest: event[HeaderSize : len(event)-ChecksumSize]}
	fields := map[uint64]uint64{}
	for id := c.Lenenc(); id != 0; id = c.Lenenc() {
		size, before := c.Lenenc(), len(c.Rest)
		fields[id] = c.Lenenc()
		if c.Bad || before-len(c.Rest) != int(size) {
			t.Fatalf("field %d does not have %d bytes", id, size)
		}
	}
	if fields[1] != uint64(len(c.Rest)) || fields[2] != 255 {
		t.Fatalf("fields %v before %d bytes", fields, len(c.Rest))
	}
	for b := c.Rest; len(b) > 0; {
		h, err := ParseHeader(b)
		if err != nil {
			t.Fatal(err)
		}
		out = AppendEvent(out, h, b[HeaderSize:h.Size], 0)
		b = b[h.Size:]
	}
	return out
}

// Besides incomplete transactions and statements, Pack rejects XA transactions, tagged GTIDs and
// other unsupported input.
func TestTransactionPayloadRequiresCompleteRowBasedTransaction(t *testing.T) {
	rows := eventsOf(10, Query, TableMap, WriteRows, XID)
	tagged := gtidOf(500)
	tagged[4] = byte(GTIDTagged)
	cut := slices.Clone(rows)
	binary.LittleEndian.PutUint32(cut[9:], uint32(len(cut)+1))
	for name, c := range map[string]struct{ event, others []byte }{
		"a statement":                   {gtidOf(500), eventsOf(10, Query)},
		"CREATE TABLE ... SELECT":       {gtidOf(500), eventsOf(10, Query, Query, TableMap, WriteRows, XID)},
		"prepared by XA":                {gtidOf(500), eventsOf(10, Query, TableMap, WriteRows, Query, XAPrepare)},
		"packed already":                {gtidOf(500), eventsOf(10, TransactionPayload)},
		"no commit event":               {gtidOf(500), eventsOf(10, Query, TableMap, WriteRows)},
		"an event is cut":               {gtidOf(500), cut},
		"two transactions":              {gtidOf(500), append(slices.Clone(rows), rows...)},
		"a GTID with a tag":             {tagged, rows},
		"a GTID event without a length": {gtidOf(500)[:HeaderSize+classicFixed+7+ChecksumSize], rows},
		"nothing":                       {gtidOf(500), nil},
	} {
		if b, ok := Pack([]byte("before"), c.event, c.others); ok || string(b) != "before" {
			t.Errorf("%s: packed %v, %d bytes", name, ok, len(b))
		}
	}
}

func TestLengthOfTaggedGTIDEventIsUpdated(t *testing.T) {
	events := mixed(t)
	event := events[slices.IndexFunc(events, func(e []byte) bool { return Event(e).Type() == GTIDTagged })]
	want, err := ParseGTID(event)
	if err != nil {
		t.Fatal(err)
	}
	original := int(want.Length) - len(event)
	for _, limit := range []int{1 << 7, 1 << 14, 1 << 21, 1 << 35} { // the encoding grows at each limit
		for rest := limit - len(event) - 8; rest < limit-len(event)+8; rest++ {
			resized, ok := AppendWithLength(nil, event, rest)
			want.Length = uint64(len(resized) + rest)
			if got, err := ParseGTID(resized); !ok || err != nil || got != want || !Verify(resized) {
				t.Fatalf("%d bytes: %+v, %v, want %+v", rest, got, err, want)
			}
			if back, _ := AppendWithLength(nil, resized, original); !bytes.Equal(back, event) {
				t.Fatalf("%d bytes: the original length gives %x, want %x", rest, back, event)
			}
		}
	}
}
