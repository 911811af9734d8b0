package rowevent

import (
	"encoding/binary"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// dataTypes maps each data type name in information_schema to its type code in a table map. It also
// gives the type's metadata byte, if that is constant.
var dataTypes = map[string]struct{ kind, meta byte }{
	"tinyint": {typeTiny, 0}, "smallint": {typeShort, 0}, "mediumint": {typeInt24, 0}, "int": {typeLong, 0}, "bigint": {typeLongLong, 0},
	"float": {typeFloat, 4}, "double": {typeDouble, 8}, "decimal": {typeDecimal, 0}, "bit": {typeBit, 0},
	"year": {typeYear, 0}, "date": {typeDate, 0}, "time": {typeTime2, 0}, "datetime": {typeDateTime2, 0}, "timestamp": {typeTimestamp2, 0},
	"char": {typeString, 0}, "binary": {typeString, 0}, "varchar": {typeVarchar, 0}, "varbinary": {typeVarchar, 0},
	"tinytext": {typeBlob, 1}, "text": {typeBlob, 2}, "mediumtext": {typeBlob, 3}, "longtext": {typeBlob, 4},
	"tinyblob": {typeBlob, 1}, "blob": {typeBlob, 2}, "mediumblob": {typeBlob, 3}, "longblob": {typeBlob, 4},
	"enum": {typeEnum, 0}, "set": {typeSet, 0}, "json": {typeJSON, 4}, "vector": {typeVector, 4},
	"geometry": {typeGeometry, 4}, "point": {typeGeometry, 4}, "linestring": {typeGeometry, 4}, "polygon": {typeGeometry, 4},
	"geomcollection": {typeGeometry, 4}, "multipoint": {typeGeometry, 4}, "multilinestring": {typeGeometry, 4}, "multipolygon": {typeGeometry, 4},
}

// NewColumn describes a column of an existing table as a table map would. For an ENUM or SET
// column, members lists the permitted values, in the column's character set.
func NewColumn(c table.Storage, members []string) (Column, error) {
	t, ok := dataTypes[c.DataType]
	if !ok {
		return Column{}, fmt.Errorf("column %s has the unsupported type %s", sqltext.Name(c.Name), c.DataType)
	}
	col := Column{Name: c.Name, kind: t.kind, meta: uint16(t.meta), collation: binaryCollation, members: members,
		notNull: !c.Nullable, length: c.Bytes, characters: c.Characters}
	col.unsigned = col.numeric() && strings.Contains(c.Type, " unsigned")
	if c.CollationID != 0 {
		col.collation = c.CollationID
	}
	switch col.kind {
	case typeDecimal:
		col.meta = uint16(c.Precision<<8 | c.Scale)
	case typeBit:
		col.meta = uint16(c.Precision/8<<8 | c.Precision%8)
	case typeTime2, typeDateTime2, typeTimestamp2:
		col.meta = uint16(c.Scale)
	case typeString, typeVarchar:
		col.meta = uint16(c.Bytes)
	case typeEnum:
		col.meta = uint16(min(2, 1+len(members)/256))
	case typeSet:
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
	case col.kind == typeFloat:
		return strconv.AppendFloat(nil, float64(math.Float32frombits(binary.LittleEndian.Uint32(b))), 'e', -1, 64)
	case col.kind == typeJSON:
		return typedJSON(b)
	case col.text() || col.kind == typeGeometry:
		if b == nil {
			b = []byte{}
		}
		return col.padded(b)
	}
	return []byte(col.format(b))
}
