package protocol

import (
	"slices"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// resultWith returns a result set with one column and one row. The row resembles a column definition.
func resultWith(flags, inRow uint16, classicEOF bool) []byte {
	definition := func(flags uint16) []byte {
		return append([]byte("\x03def\x00\x00\x00\x01a\x00\x0c\x3f\x00\x0b\x00\x00\x00\x03"), byte(flags), byte(flags>>8), 0, 0, 0)
	}
	head := concat(wire.AppendPacket(nil, 1, []byte{1}), wire.AppendPacket(nil, 2, definition(flags)))
	row := wire.AppendPacket(nil, 4, definition(inRow))
	if classicEOF {
		return concat(head, eofPacket(3, 0), row, eofPacket(5, wire.StatusMoreResults))
	}
	return concat(head, row, endPacket(5, wire.StatusMoreResults))
}

// sums returns the distinct sums of a response that is divided at each point of its first column definition.
func sums(response []byte) (all []uint64) {
	const definitionStart, definitionEnd = 10, 32
	for at := definitionStart; at <= definitionEnd; at++ {
		var d Digest
		d.Reset()
		d.Add(response[:at])
		d.Add(response[at:])
		all = append(all, d.Sum())
	}
	return slices.Compact(all)
}

func TestDigestOmitsOnlyTheFlagsOfPlans(t *testing.T) {
	const unsigned, ofKeys = 0x20, 0x4203
	for _, classicEOF := range []bool{false, true} {
		twice := func(flags, inRow uint16) []uint64 {
			return sums(concat(resultWith(flags, inRow, classicEOF), resultWith(flags, inRow, classicEOF), okPacket(6, 0)))
		}
		plain := twice(0, 0)
		if len(plain) != 1 || !slices.Equal(plain, twice(ofKeys, 0)) {
			t.Errorf("EOF %t: the sum depends on the division or on the flags of keys", classicEOF)
		}
		if slices.Equal(plain, twice(unsigned, 0)) || slices.Equal(plain, twice(0, ofKeys)) {
			t.Errorf("EOF %t: the sum omits the signedness, or a part of a row", classicEOF)
		}
	}
}
