package rowevent

import (
	"encoding/binary"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// dataTypes maps each data type name in information_schema to its type code in a table map. It also
// gives the type's metadata byte, if that is constant.
var dataTypes = map[string]struct{ kind, meta byte }{
	"tinyint": {wire.TypeTiny, 0}, "smallint": {wire.TypeShort, 0},
	"mediumint": {wire.TypeInt24, 0}, "int": {wire.TypeLong, 0}, "bigint": {wire.TypeLongLong, 0},
	"float": {wire.TypeFloat, 4}, "double": {wire.TypeDouble, 8}, "decimal": {wire.TypeDecimal, 0}, "bit": {wire.TypeBit, 0},
	"year": {wire.TypeYear, 0}, "date": {wire.TypeDate, 0}, "time": {wire.TypeTime2, 0},
	"datetime": {wire.TypeDateTime2, 0}, "timestamp": {wire.TypeTimestamp2, 0},
	"char": {wire.TypeString, 0}, "binary": {wire.TypeString, 0}, "varchar": {wire.TypeVarchar, 0}, "varbinary": {wire.TypeVarchar, 0},
	"tinytext": {wire.TypeBlob, 1}, "text": {wire.TypeBlob, 2}, "mediumtext": {wire.TypeBlob, 3}, "longtext": {wire.TypeBlob, 4},
	"tinyblob": {wire.TypeBlob, 1}, "blob": {wire.TypeBlob, 2}, "mediumblob": {wire.TypeBlob, 3}, "longblob": {wire.TypeBlob, 4},
	"enum": {wire.TypeEnum, 0}, "set": {wire.TypeSet, 0}, "json": {wire.TypeJSON, 4}, "vector": {wire.TypeVector, 4},
	"geometry": {wire.TypeGeometry, 4}, "point": {wire.TypeGeometry, 4}, "linestring": {wire.TypeGeometry, 4}, "polygon": {wire.TypeGeometry, 4},
	"geomcollection": {wire.TypeGeometry, 4}, "multipoint": {wire.TypeGeometry, 4},
	"multilinestring": {wire.TypeGeometry, 4}, "multipolygon": {wire.TypeGeometry, 4},
}

// NewColumn describes a column of an existing table as a table map would. For an ENUM or SET
// column, members lists the permitted values, in the column's character set.
func NewColumn(c table.Storage, members []string) (Column, error) {
	t, ok := dataTypes[c.DataType]
	if !ok {
		return Column{}, fmt.Errorf("column %s has the unsupported type %s", sqltext.Name(c.Name), c.DataType)
	}
	col := Column{Name: c.Name, kind: t.kind, meta: uint16(t.meta), collation: wire.BinaryCollation, members: members,
		notNull: !c.Nullable, length: c.Bytes, characters: c.Characters}
	col.unsigned = col.numeric() && strings.Contains(c.Type, " unsigned")
	if c.CollationID != 0 {
		col.collation = c.CollationID
	}
	switch col.kind {
	case wire.TypeDecimal:
		col.meta = uint16(c.Precision<<8 | c.Scale)
	case wire.TypeBit:
		col.meta = uint16(c.Precision/8<<8 | c.Precision%8)
	case wire.TypeTime2, wire.TypeDateTime2, wire.TypeTimestamp2:
		col.meta = uint16(c.Scale)
	case wire.TypeString, wire.TypeVarchar:
		col.meta = uint16(c.Bytes)
	case wire.TypeEnum:
		col.meta = uint16(min(2, 1+len(members)/256))
	case wire.TypeSet:
		if col.meta = uint16(len(members)+7) / 8; col.meta > 4 {
			col.meta = 8
		}
	}
	return col, nil
}

// Members returns the members of an ENUM or SET column, in its character set.
func (col *Column) Members() []string { return col.members }

// RowValue converts a cell to the encoding that table.Row uses, so that the cell can be compared
// with a value read from the table.
func (col *Column) RowValue(cell Cell) []byte {
	b := cell.Bytes
	switch {
	case cell.State != Present:
		return nil
	case col.isEnumOrSet():
		return strconv.AppendUint(nil, littleEndian(b), 10)
	case col.kind == wire.TypeFloat:
		return strconv.AppendFloat(nil, float64(math.Float32frombits(binary.LittleEndian.Uint32(b))), 'e', -1, 64)
	case col.kind == wire.TypeJSON:
		return typedJSON(b)
	case col.text() || col.kind == wire.TypeGeometry:
		if b == nil {
			b = []byte{}
		}
		return col.padded(b)
	}
	return []byte(col.format(b))
}
