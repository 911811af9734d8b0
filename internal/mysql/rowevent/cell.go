package rowevent

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Cell converts a value of a table.Row to the binary log's encoding. It is the inverse of RowValue.
// The value must have been read in the time zone UTC, from a column of the same type. The Column
// must have been created by NewColumn. Errors wrap table.ErrInexact.
func (col *Column) Cell(v []byte) (Cell, error) {
	if v == nil {
		return Cell{State: Null}, nil
	}
	b, err := col.encodeValue(v)
	if err != nil {
		return Cell{}, fmt.Errorf("column %s: %w: %w", sqltext.Name(col.Name), table.ErrInexact, err)
	}
	return Cell{State: Present, Bytes: b}, nil
}

func (col *Column) encodeValue(v []byte) ([]byte, error) {
	le := binary.LittleEndian
	switch col.kind {
	case wire.TypeTiny, wire.TypeShort, wire.TypeInt24, wire.TypeLong, wire.TypeLongLong:
		return col.encodeInteger(string(v))
	case wire.TypeDecimal:
		return col.encodeDecimal(string(v))
	case wire.TypeFloat:
		f, err := strconv.ParseFloat(string(v), 64)
		return le.AppendUint32(nil, math.Float32bits(float32(f))), err
	case wire.TypeDouble:
		f, err := strconv.ParseFloat(string(v), 64)
		return le.AppendUint64(nil, math.Float64bits(f)), err
	case wire.TypeEnum, wire.TypeSet:
		n, err := strconv.ParseUint(string(v), 10, 64)
		return le.AppendUint64(nil, n)[:col.meta], err
	case wire.TypeBit:
		n, err := strconv.ParseUint(string(v), 10, 64)
		return appendBigEndian(nil, n, int(col.meta>>8+min(col.meta&0xff, 1))), err
	case wire.TypeYear:
		n, err := strconv.Atoi(string(v))
		return []byte{byte(max(n-1900, 0))}, err
	case wire.TypeDate, wire.TypeTime2, wire.TypeDateTime2, wire.TypeTimestamp2:
		return col.encodeTemporal(string(v))
	case wire.TypeJSON:
		return encodeJSON(v)
	}
	if size := col.prefixSize(); (size < 4 && len(v) >= 1<<(8*size)) || (col.length > 0 && int64(len(v)) > col.length) {
		return nil, errors.New("the value is too long")
	}
	return v, nil
}

func appendBigEndian(b []byte, v uint64, size int) []byte {
	return append(b, binary.BigEndian.AppendUint64(nil, v)[8-size:]...)
}

// dateTime is a parsed date, time, or both. It need not be a valid date.
type dateTime struct {
	negative                                       bool
	year, month, day, hour, minute, second, micros uint64
}

func parseDateTime(text string) (m dateTime, err error) {
	rest, negative := strings.CutPrefix(text, "-")
	rest, digits, _ := strings.Cut(rest, ".")
	fields := []*uint64{&m.micros, &m.year, &m.month, &m.day, &m.hour, &m.minute, &m.second}
	if !strings.Contains(rest, "-") {
		fields = []*uint64{&m.micros, &m.hour, &m.minute, &m.second}
	}
	numbers := append([]string{(digits + "000000")[:6]}, strings.FieldsFunc(rest, func(r rune) bool { return strings.ContainsRune("-: ", r) })...)
	for i, number := range numbers {
		n, err := strconv.ParseUint(number, 10, 32)
		if err != nil || i >= len(fields) {
			return m, fmt.Errorf("invalid date or time %.40q", text)
		}
		*fields[i] = n
	}
	m.negative = negative
	return m, nil
}

// packed returns the date and time in MySQL's packed DATETIME format, without fractional seconds.
// It is the inverse of formatPacked.
func (m dateTime) packed() uint64 {
	return (m.year*13+m.month)<<22 | m.day<<17 | m.hour<<12 | m.minute<<6 | m.second
}

// signed negates v, in two's complement, if m is a negative time.
func (m dateTime) signed(v uint64) uint64 {
	if m.negative {
		return -v
	}
	return v
}

// encodeTemporal converts the text of a date or time to the binary log's encoding. It is the
// inverse of Column.temporal.
func (col *Column) encodeTemporal(text string) ([]byte, error) {
	m, err := parseDateTime(text)
	size := int(col.meta+1) / 2
	part := m.micros / uint64(math.Pow10(6-2*size))
	switch col.kind {
	case wire.TypeDate:
		return binary.LittleEndian.AppendUint64(nil, m.year<<9|m.month<<5|m.day)[:3], err
	case wire.TypeDateTime2:
		return appendBigEndian(appendBigEndian(nil, m.packed()|1<<39, 5), part, size), err
	case wire.TypeTimestamp2:
		at := time.Date(int(m.year), time.Month(m.month), int(m.day), int(m.hour), int(m.minute), int(m.second), 0, time.UTC)
		return appendBigEndian(appendBigEndian(nil, uint64(max(at.Unix(), 0)), 4), part, size), err
	}
	return appendBigEndian(nil, m.signed(m.packed()<<(8*size)|part)+1<<(23+8*size), 3+size), err
}
