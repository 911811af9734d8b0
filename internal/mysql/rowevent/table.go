package rowevent

import (
	"encoding/binary"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// Column describes how a column is stored in row images.
type Column struct {
	Name      string
	kind      byte
	meta      uint16 // type-specific: length, precision or size of the length prefix
	unsigned  bool
	collation uint16
	members   []string // permitted values of an ENUM or SET column

	// The following fields are set only in a Column that NewColumn returns.
	notNull            bool
	length, characters int64 // maximum size of a string, in bytes and in characters
}

// Collation returns the ID of a string column's collation, or 0 if the column has none.
func (col *Column) Collation() uint16 { return col.collation }

// Integer returns the value of a cell as text, if the column has an integer type.
func (col *Column) Integer(c Cell) (text string, ok bool) {
	if c.State != Present || !col.isInteger() {
		return "", false
	}
	return col.integer(c.Bytes), true
}

func (col *Column) isInteger() bool {
	switch col.kind {
	case wire.TypeTiny, wire.TypeShort, wire.TypeInt24, wire.TypeLong, wire.TypeLongLong:
		return true
	}
	return false
}

// IsString reports whether the column has a character or binary string type.
func (col *Column) IsString() bool { return col.text() && col.kind != wire.TypeVector }

// Table is the content of a table map event.
type Table struct {
	Schema, Name string
	Columns      []Column
	// Named is set if the column names were logged. Otherwise the columns are named @1, @2 and so
	// on.
	Named bool
	// Signature identifies the table and its columns. Two table maps have the same signature if
	// they describe the same table with the same columns.
	Signature string

	id        uint64
	key       []int // primary key columns; nil if there is no primary key or it was not logged
	prefixKey bool  // the primary key indexes only a prefix of some column
}

// The optional fields of a table map.
const (
	fieldSignedness         = 1
	fieldDefaultCharset     = 2
	fieldColumnCharset      = 3
	fieldColumnName         = 4
	fieldSetMembers         = 5
	fieldEnumMembers        = 6
	fieldPrimaryKey         = 8
	fieldPrimaryKeyPrefix   = 9
	fieldEnumDefaultCharset = 10
	fieldEnumColumnCharset  = 11
	fieldVisibility         = 12
	fieldVectorDimensions   = 13
)

// parseTable parses the body of a table map.
//
//	+--------+-----------+------------------+------------------+--------------------+-------+
//	| id u48 | flags u16 | length, schema,  | length, table,   | number of columns, | types |
//	|        |           | NUL              | NUL              | packed             |       |
//	+--------+-----------+------------------+------------------+--------------------+-------+
//
// Then follow the size of the type metadata (packed), the metadata, a bitmap of nullable columns,
// and optional fields: type u8, length (packed), value.
func parseTable(body []byte) (*Table, error) {
	c := wire.Cursor{Rest: body}
	t := &Table{id: readTableID(&c)}
	c.U16()
	t.Signature = string(c.Rest)
	t.Schema = string(c.Bytes(int(c.U8())))
	c.U8()
	t.Name = string(c.LenencBytes())
	c.U8()
	types := c.LenencBytes()
	meta := wire.Cursor{Rest: c.LenencBytes()}
	c.Bytes((len(types) + 7) / 8)
	t.Columns = make([]Column, len(types))
	for i, kind := range types {
		t.Columns[i] = Column{Name: fmt.Sprintf("@%d", i+1), kind: kind, collation: wire.BinaryCollation}
		t.Columns[i].readMeta(&meta)
	}
	for !c.Bad && len(c.Rest) > 0 {
		kind := c.U8()
		value := wire.Cursor{Rest: c.LenencBytes()}
		t.option(kind, &value)
		if value.Bad {
			c.Bad = true
		}
	}
	if c.Bad || meta.Bad {
		return nil, fmt.Errorf("parse table map of %s.%s: truncated: %w", t.Schema, t.Name, binlog.ErrMalformed)
	}
	return t, nil
}

// TableID returns the table ID with which the body of a table map or row event begins.
func TableID(body []byte) uint64 { return readTableID(&wire.Cursor{Rest: body}) }

func readTableID(c *wire.Cursor) uint64 {
	low := uint64(c.U32())
	return low | uint64(c.U16())<<32
}

// readMeta reads the metadata of the column's type.
func (col *Column) readMeta(c *wire.Cursor) {
	switch col.kind {
	case wire.TypeTimestamp2, wire.TypeDateTime2, wire.TypeTime2:
		if col.meta = uint16(c.U8()); col.meta > 6 {
			c.Bad = true
		}
	case wire.TypeFloat, wire.TypeDouble, wire.TypeBlob, wire.TypeTinyBlob,
		wire.TypeMediumBlob, wire.TypeLongBlob, wire.TypeJSON, wire.TypeGeometry, wire.TypeVector:
		col.meta = uint16(c.U8())
	case wire.TypeVarchar, wire.TypeBit:
		col.meta = c.U16()
	case wire.TypeDecimal, wire.TypeEnum, wire.TypeSet, wire.TypeVarString: // these types have two bytes of metadata
		col.meta = uint16(c.U8())<<8 | uint16(c.U8())
		if col.kind == wire.TypeDecimal && col.meta&0xff > col.meta>>8 {
			c.Bad = true // the scale exceeds the precision
		}
	case wire.TypeString:
		first, second := c.U8(), c.U8()
		switch {
		case first == wire.TypeEnum || first == wire.TypeSet:
			col.kind, col.meta = first, uint16(second)
		case first&0x30 != 0x30: // these two bits hold the inverted high bits of a length above 255
			col.meta = uint16(second) | uint16(first&0x30^0x30)<<4
		default:
			col.meta = uint16(second)
		}
	}
}

// numeric reports whether the column has a bit in the signedness field.
func (col *Column) numeric() bool {
	switch col.kind {
	case wire.TypeTiny, wire.TypeShort, wire.TypeInt24, wire.TypeLong, wire.TypeLongLong, wire.TypeFloat, wire.TypeDouble, wire.TypeDecimal, wire.TypeYear:
		return true
	}
	return false
}

// text reports whether a table map lists a collation for the column, as it does for strings, BLOBs
// and vectors.
func (col *Column) text() bool {
	switch col.kind {
	case wire.TypeVector, wire.TypeVarchar, wire.TypeString, wire.TypeVarString, wire.TypeBlob, wire.TypeTinyBlob, wire.TypeMediumBlob, wire.TypeLongBlob:
		return true
	}
	return false
}

func (col *Column) isEnumOrSet() bool { return col.kind == wire.TypeEnum || col.kind == wire.TypeSet }

// option reads one optional metadata field of a table map. Unknown fields are skipped.
func (t *Table) option(kind byte, c *wire.Cursor) {
	switch kind {
	case fieldSignedness:
		t.signedness(c.Rest)
	case fieldDefaultCharset:
		t.defaultCharset(c, (*Column).text)
	case fieldEnumDefaultCharset:
		t.defaultCharset(c, (*Column).isEnumOrSet)
	case fieldColumnCharset:
		t.each((*Column).text, func(col *Column) { col.collation = uint16(c.Lenenc()) })
	case fieldEnumColumnCharset:
		t.each((*Column).isEnumOrSet, func(col *Column) { col.collation = uint16(c.Lenenc()) })
	case fieldColumnName:
		t.Named = true
		for i := range t.Columns {
			t.Columns[i].Name = string(c.LenencBytes())
		}
	case fieldSetMembers:
		t.each(func(col *Column) bool { return col.kind == wire.TypeSet }, func(col *Column) { col.readMembers(c) })
	case fieldEnumMembers:
		t.each(func(col *Column) bool { return col.kind == wire.TypeEnum }, func(col *Column) { col.readMembers(c) })
	case fieldPrimaryKey, fieldPrimaryKeyPrefix:
		for !c.Bad && len(c.Rest) > 0 {
			i := c.Lenenc()
			if kind == fieldPrimaryKeyPrefix && c.Lenenc() > 0 {
				t.prefixKey = true
			}
			if i >= uint64(len(t.Columns)) {
				c.Bad = true
				return
			}
			t.key = append(t.key, int(i))
		}
	}
}

func (t *Table) each(which func(*Column) bool, f func(*Column)) {
	for i := range t.Columns {
		if which(&t.Columns[i]) {
			f(&t.Columns[i])
		}
	}
}

// signedness reads the bitmap that marks numeric columns as unsigned, highest bit first.
func (t *Table) signedness(bits []byte) {
	n := 0
	t.each((*Column).numeric, func(col *Column) {
		if n/8 < len(bits) {
			col.unsigned = bits[n/8]&(0x80>>(n%8)) != 0
		}
		n++
	})
}

// defaultCharset reads a character set field of a table map. The field begins with a default
// collation. For each column with a different collation, the column's number and collation follow.
func (t *Table) defaultCharset(c *wire.Cursor, which func(*Column) bool) {
	most := uint16(c.Lenenc())
	other := map[uint64]uint16{}
	for !c.Bad && len(c.Rest) > 0 {
		i := c.Lenenc()
		other[i] = uint16(c.Lenenc())
	}
	n := uint64(0)
	t.each(which, func(col *Column) {
		col.collation = most
		if id, ok := other[n]; ok {
			col.collation = id
		}
		n++
	})
}

func (col *Column) readMembers(c *wire.Cursor) {
	for n := c.Lenenc(); n > 0 && !c.Bad; n-- {
		col.members = append(col.members, string(c.LenencBytes()))
	}
}

// decimalSize returns the number of bytes that store the given number of decimal digits.
func decimalSize(digits int) int { return digits/9*4 + (digits%9+1)/2 }

// value reads the bytes of one value from a row.
func (col *Column) value(c *wire.Cursor) []byte {
	switch col.kind {
	case wire.TypeNull:
		return nil
	case wire.TypeTiny, wire.TypeYear:
		return c.Bytes(1)
	case wire.TypeShort:
		return c.Bytes(2)
	case wire.TypeInt24, wire.TypeDate, wire.TypeTime:
		return c.Bytes(3)
	case wire.TypeLong, wire.TypeFloat, wire.TypeTimestamp:
		return c.Bytes(4)
	case wire.TypeLongLong, wire.TypeDouble, wire.TypeDateTime:
		return c.Bytes(8)
	case wire.TypeTimestamp2:
		return c.Bytes(4 + int(col.meta+1)/2)
	case wire.TypeDateTime2:
		return c.Bytes(5 + int(col.meta+1)/2)
	case wire.TypeTime2:
		return c.Bytes(3 + int(col.meta+1)/2)
	case wire.TypeDecimal:
		precision, scale := int(col.meta>>8), int(col.meta&0xff)
		return c.Bytes(decimalSize(precision-scale) + decimalSize(scale))
	case wire.TypeBit:
		return c.Bytes((int(col.meta>>8)*8 + int(col.meta&0xff) + 7) / 8)
	case wire.TypeEnum, wire.TypeSet:
		return c.Bytes(int(col.meta & 0xff))
	case wire.TypeVarchar, wire.TypeString, wire.TypeVarString:
		if col.meta > 255 {
			return c.Bytes(int(c.U16()))
		}
		return c.Bytes(int(c.U8()))
	case wire.TypeBlob, wire.TypeTinyBlob, wire.TypeMediumBlob, wire.TypeLongBlob, wire.TypeJSON, wire.TypeGeometry, wire.TypeVector:
		var size [8]byte
		if col.meta > 4 {
			break
		}
		copy(size[:], c.Bytes(int(col.meta)))
		if n := binary.LittleEndian.Uint64(size[:]); n <= uint64(len(c.Rest)) {
			return c.Bytes(int(n))
		}
	}
	c.Bad = true
	return nil
}
