package rowevent

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/charset"
)

var (
	errType  = errors.New("has another data type")
	errRange = errors.New("is too small for the logged value")

	integerSizes = map[byte]int{wire.TypeTiny: 1, wire.TypeShort: 2, wire.TypeInt24: 3, wire.TypeLong: 4, wire.TypeLongLong: 8}
)

// Charsets maps collation IDs to the names of their character sets.
type Charsets map[uint16]string

// Convert re-encodes a cell that was logged for an old definition of the column, so that it fits
// the current definition. The receiver is the current definition, and must come from NewColumn.
// Convert never rounds or truncates. Its error messages, such as "no longer permits NULL", have no
// subject. The caller puts the column's name in front of them.
func (col *Column) Convert(old *Column, cell Cell, sets Charsets) (Cell, error) {
	var err error
	same := col.kind == old.kind && col.meta == old.meta
	switch {
	case cell.State == Null && col.notNull:
		err = errors.New("no longer permits NULL")
	case cell.State != Present:
	case col.unsigned && !old.unsigned && strings.HasPrefix(old.format(cell.Bytes), "-"):
		err = errors.New("no longer permits negative values")
	case col.isEnumOrSet() && col.kind == old.kind:
		cell.Bytes, err = col.convertMembers(old, littleEndian(cell.Bytes))
	case col.text() && old.text() && (col.kind == wire.TypeVector) == (old.kind == wire.TypeVector):
		cell.Bytes, err = col.convertString(old, cell.Bytes, sets[old.collation], sets[col.collation])
	case same && col.unsigned == old.unsigned:
	case integerSizes[col.kind] > 0 && integerSizes[old.kind] > 0:
		cell.Bytes, err = col.encodeInteger(old.integer(cell.Bytes))
	case col.kind == wire.TypeDecimal && (old.kind == wire.TypeDecimal || integerSizes[old.kind] > 0):
		cell.Bytes, err = col.encodeDecimal(old.format(cell.Bytes))
	case !same:
		err = errType
	}
	return cell, err
}

// HasUnloggedLimits reports whether the column's type can have restrictions that are not in the
// binary log, and that Convert therefore does not check. These are an SRID, a specific geometry
// type, and the number of digits in FLOAT(M,D).
func (col *Column) HasUnloggedLimits() bool {
	return col.kind == wire.TypeGeometry || col.kind == wire.TypeFloat || col.kind == wire.TypeDouble
}

func (col *Column) encodeInteger(text string) ([]byte, error) {
	size := integerSizes[col.kind]
	n, err := strconv.ParseUint(text, 10, 8*size)
	if !col.unsigned {
		var signed int64
		signed, err = strconv.ParseInt(text, 10, 8*size)
		n = uint64(signed)
	}
	if err != nil {
		return nil, errRange
	}
	return binary.LittleEndian.AppendUint64(nil, n)[:size], nil
}

// encodeDecimal converts a decimal number to the column's binary DECIMAL format, which
// formatDecimal describes. It fails if the number does not fit exactly.
func (col *Column) encodeDecimal(text string) ([]byte, error) {
	scale := int(col.meta & 0xff)
	digits := int(col.meta>>8) - scale
	text, negative := strings.CutPrefix(text, "-")
	whole, fraction, _ := strings.Cut(text, ".")
	whole, fraction = strings.TrimLeft(whole, "0"), strings.TrimRight(fraction, "0")
	if len(whole) > digits || len(fraction) > scale {
		return nil, errRange
	}
	text = strings.Repeat("0", digits-len(whole)) + whole + fraction + strings.Repeat("0", scale-len(fraction))
	var b []byte
	for n := digits % 9; text != ""; n = min(9, len(text)) {
		var group uint32
		for _, digit := range text[:n] {
			group = 10*group + uint32(digit-'0')
		}
		if negative {
			group = ^group
		}
		b, text = append(b, binary.BigEndian.AppendUint32(nil, group)[4-decimalSize(n):]...), text[n:]
	}
	b[0] ^= 0x80
	return b, nil
}

// convertMembers converts an ENUM or SET value from the old column's member numbers to this
// column's member numbers.
func (col *Column) convertMembers(old *Column, v uint64) ([]byte, error) {
	var out uint64
	for i, member := range old.members {
		if (col.kind == wire.TypeEnum && v != uint64(i+1)) || (col.kind == wire.TypeSet && v>>i&1 == 0) {
			continue
		}
		at := i // prefer the same position, because member names can repeat
		if i >= len(col.members) || col.members[i] != member {
			at = slices.Index(col.members, member)
		}
		switch {
		case at < 0:
			return nil, fmt.Errorf("no longer has the member %q", old.member(i))
		case col.kind == wire.TypeEnum:
			out = uint64(at + 1)
		default:
			out |= 1 << at
		}
	}
	return binary.LittleEndian.AppendUint64(nil, out)[:col.meta], nil
}

// convertString converts a string value of the old column. The string must have the same bytes in
// both character sets, and must fit into the new column; otherwise convertString fails.
func (col *Column) convertString(old *Column, b []byte, from, to string) ([]byte, error) {
	extendsASCII := func(set string) bool { return set == "ascii" || set == "latin1" || strings.HasPrefix(set, "utf8") }
	sameBytes := from == to || (from == "utf8mb3" && to == "utf8mb4") || (extendsASCII(from) && extendsASCII(to) && charset.IsASCII(b))
	switch {
	case !sameBytes:
		return nil, fmt.Errorf("has the character set %s instead of %s", to, from)
	case col.kind == wire.TypeString && (old.kind != wire.TypeString || (to == "binary" && col.meta != old.meta)):
		return nil, errType // padding would change the value
	case from == to && col.kind == old.kind && col.meta >= old.meta && col.kind != wire.TypeVector:
		return b, nil
	}
	b = old.padded(b)
	characters := len(b) // an upper bound on the number of characters
	if charset.IsUTF8(col.collation) {
		characters = utf8.RuneCount(b)
	}
	if int64(len(b)) > col.length || int64(characters) > col.characters {
		return nil, errRange
	}
	return b, nil
}
