package client

import (
	"encoding/binary"
	"fmt"
	"math"
	"strconv"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// IntegerSize returns the size of an integer type in the binary protocol, or 0 for another type.
func IntegerSize(kind byte) int {
	switch kind {
	case wire.TypeTiny:
		return 1
	case wire.TypeShort, wire.TypeYear:
		return 2
	case wire.TypeLong, wire.TypeInt24:
		return 4
	case wire.TypeLongLong:
		return 8
	}
	return 0
}

// ParseRow returns the values of a row as text, with nil for NULL. The rows of a prepared statement are binary.
func ParseRow(p []byte, columns []Column, binaryRow bool) (values [][]byte, ok bool) {
	c := wire.Cursor{Rest: p}
	values = make([][]byte, len(columns))
	var nulls []byte
	if binaryRow {
		c.U8()
		nulls = c.Bytes((len(columns) + 9) / 8)
	}
	for i := 0; i < len(columns) && !c.Bad; i++ {
		var present bool
		switch {
		case !binaryRow:
			values[i], present = c.Field()
		case nulls[(i+2)/8]&(1<<((i+2)%8)) == 0:
			values[i], present = BinaryValue(&c, columns[i]), true
		}
		if present && values[i] == nil {
			values[i] = []byte{}
		}
	}
	return values, !c.Bad
}

// BinaryValue reads a value of the binary protocol, and returns it as text.
func BinaryValue(c *wire.Cursor, column Column) []byte {
	fixed := func(size int) uint64 {
		var b [8]byte
		copy(b[:], c.Bytes(size))
		return binary.LittleEndian.Uint64(b[:])
	}
	switch size := IntegerSize(column.Type); {
	case size > 0 && column.Unsigned:
		return strconv.AppendUint(nil, fixed(size), 10)
	case size > 0:
		shift := 64 - 8*size
		return strconv.AppendInt(nil, int64(fixed(size)<<shift)>>shift, 10)
	}
	switch column.Type {
	case wire.TypeNull:
		return nil
	case wire.TypeFloat:
		return strconv.AppendFloat(nil, float64(math.Float32frombits(uint32(fixed(4)))), 'g', -1, 32)
	case wire.TypeDouble:
		return strconv.AppendFloat(nil, math.Float64frombits(fixed(8)), 'g', -1, 64)
	case wire.TypeDate, wire.TypeDateTime, wire.TypeTimestamp, wire.TypeTime:
		return temporalValue(c.LenencBytes(), column.Type)
	}
	return c.LenencBytes()
}

// temporalValue formats one of these layouts, in which trailing zeros are omitted:
//
//	year u16 | month | day | hour | minute | second | microseconds u32
//	negative | days u32 | hour | minute | second | microseconds u32
func temporalValue(encoded []byte, kind byte) (text []byte) {
	var b [12]byte
	copy(b[:], encoded)
	micros := binary.LittleEndian.Uint32(b[7:])
	if kind == wire.TypeTime {
		micros = binary.LittleEndian.Uint32(b[8:])
		if b[0] != 0 {
			text = append(text, '-')
		}
		text = fmt.Appendf(text, "%02d:%02d:%02d", 24*uint64(binary.LittleEndian.Uint32(b[1:]))+uint64(b[5]), b[6], b[7])
	} else {
		text = fmt.Appendf(text, "%04d-%02d-%02d", binary.LittleEndian.Uint16(b[:]), b[2], b[3])
	}
	if kind == wire.TypeDateTime || kind == wire.TypeTimestamp {
		text = fmt.Appendf(text, " %02d:%02d:%02d", b[4], b[5], b[6])
	}
	if micros != 0 {
		text = fmt.Appendf(text, ".%06d", micros)
	}
	return text
}
