package rowevent

import (
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/charset"
)

// format returns a value as text. The length of b must match the column type.
func (col *Column) format(b []byte) string {
	switch col.kind {
	case wire.TypeTiny, wire.TypeShort, wire.TypeInt24, wire.TypeLong, wire.TypeLongLong:
		return col.integer(b)
	case wire.TypeFloat:
		return formatFloat(float64(math.Float32frombits(binary.LittleEndian.Uint32(b))), 32)
	case wire.TypeDouble:
		return formatFloat(math.Float64frombits(binary.LittleEndian.Uint64(b)), 64)
	case wire.TypeDecimal:
		return formatDecimal(b, int(col.meta>>8), int(col.meta&0xff))
	case wire.TypeBit:
		return strconv.FormatUint(bigEndian(b), 10)
	case wire.TypeEnum:
		return col.enum(littleEndian(b))
	case wire.TypeSet:
		return col.set(littleEndian(b))
	case wire.TypeYear:
		if b[0] == 0 {
			return "0000"
		}
		return strconv.Itoa(1900 + int(b[0]))
	case wire.TypeDate, wire.TypeTime, wire.TypeDateTime, wire.TypeTimestamp, wire.TypeTimestamp2, wire.TypeDateTime2, wire.TypeTime2:
		return col.temporal(b)
	case wire.TypeJSON:
		return formatJSON(b)
	case wire.TypeVector:
		return formatVector(b)
	case wire.TypeGeometry:
		return hexText(b)
	}
	if text, ok := charset.ReadText(b, col.collation); ok {
		return text
	}
	return hexText(col.padded(b))
}

// padded restores the trailing zero bytes of a BINARY value, which the binary log omits.
func (col *Column) padded(b []byte) []byte {
	if col.kind != wire.TypeString || col.collation != wire.BinaryCollation || len(b) >= int(col.meta) {
		return b
	}
	return append(append(make([]byte, 0, col.meta), b...), make([]byte, int(col.meta)-len(b))...)
}

// formatFloat returns the shortest text that parses back to the same value. MySQL formats a DOUBLE
// in the same way, but shows only six digits of a FLOAT.
func formatFloat(v float64, bits int) string {
	if a := math.Abs(v); a == 0 || (a >= 1e-5 && a < 1e15) {
		return strconv.FormatFloat(v, 'f', -1, bits)
	}
	text := strconv.FormatFloat(v, 'e', -1, bits)
	return strings.NewReplacer("e+0", "e", "e+", "e", "e-0", "e-").Replace(text)
}

func hexText(b []byte) string { return "0x" + strings.ToUpper(hex.EncodeToString(b)) }

func littleEndian(b []byte) uint64 {
	var full [8]byte
	copy(full[:], b)
	return binary.LittleEndian.Uint64(full[:])
}

func bigEndian(b []byte) uint64 {
	v := uint64(0)
	for _, x := range b {
		v = v<<8 | uint64(x)
	}
	return v
}

func (col *Column) integer(b []byte) string {
	v := littleEndian(b)
	if col.unsigned {
		return strconv.FormatUint(v, 10)
	}
	unused := 64 - 8*len(b)
	return strconv.FormatInt(int64(v<<unused)>>unused, 10)
}

func (col *Column) member(i int) string {
	if i >= len(col.members) {
		return strconv.Itoa(i + 1)
	}
	if text, ok := charset.ReadText([]byte(col.members[i]), col.collation); ok {
		return text
	}
	return hexText([]byte(col.members[i]))
}

func (col *Column) enum(v uint64) string {
	if v == 0 || v > math.MaxUint16 {
		return "" // MySQL's error value for an invalid ENUM
	}
	return col.member(int(v) - 1)
}

func (col *Column) set(v uint64) string {
	var list []string
	for i := range 64 {
		if v>>i&1 != 0 {
			list = append(list, col.member(i))
		}
	}
	return strings.Join(list, ",")
}

// formatDecimal decodes a binary DECIMAL. Each group of nine digits takes four bytes, big-endian,
// and the leftover digits before and after the point take as few bytes as possible. The first bit
// is inverted, and in a negative number all bits are inverted as well.
func formatDecimal(raw []byte, precision, scale int) string {
	b := append([]byte(nil), raw...)
	if len(b) == 0 {
		return "0"
	}
	negative := b[0]&0x80 == 0
	b[0] ^= 0x80
	if negative {
		for i := range b {
			b[i] = ^b[i]
		}
	}
	var digits strings.Builder
	group := func(n int) {
		size := decimalSize(n)
		if n > 0 {
			fmt.Fprintf(&digits, "%0*d", n, bigEndian(b[:size]))
			b = b[size:]
		}
	}
	before := precision - scale
	group(before % 9)
	for range before / 9 {
		group(9)
	}
	whole := strings.TrimLeft(digits.String(), "0")
	digits.Reset()
	for range scale / 9 {
		group(9)
	}
	group(scale % 9)
	text := cmp.Or(whole, "0")
	if scale > 0 {
		text += "." + digits.String()
	}
	if negative {
		text = "-" + text
	}
	return text
}

func formatVector(b []byte) string {
	var list []string
	for ; len(b) >= 4; b = b[4:] {
		list = append(list, formatFloat(float64(math.Float32frombits(binary.LittleEndian.Uint32(b))), 32))
	}
	return "[" + strings.Join(list, ",") + "]"
}

// temporal formats dates and times. The formats used since MySQL 5.6.4 are big-endian numbers with
// the first bit inverted, followed by fractional seconds with one byte per two digits.
func (col *Column) temporal(b []byte) string {
	digits := int(col.meta)
	switch col.kind {
	case wire.TypeDate:
		v := littleEndian(b)
		return fmt.Sprintf("%04d-%02d-%02d", v>>9, v>>5&15, v&31)
	case wire.TypeTime: // this and the next two types predate MySQL 5.6.4
		v := int64(littleEndian(b)<<40) >> 40
		return fmt.Sprintf("%s%02d:%02d:%02d", sign(v < 0), abs(v)/10000, abs(v)/100%100, abs(v)%100)
	case wire.TypeDateTime:
		v := littleEndian(b)
		day, clock := v/1000000, v%1000000
		return fmt.Sprintf("%04d-%02d-%02d %02d:%02d:%02d", day/10000, day/100%100, day%100, clock/10000, clock/100%100, clock%100)
	case wire.TypeTimestamp:
		return formatTimestamp(littleEndian(b), "")
	case wire.TypeTimestamp2:
		return formatTimestamp(bigEndian(b[:4]), fraction(bigEndian(b[4:]), digits))
	case wire.TypeDateTime2:
		return formatPacked(bigEndian(b[:5])&^(1<<39)) + fraction(bigEndian(b[5:]), digits)
	}
	fractionBits := 8 * (len(b) - 3)
	v := int64(bigEndian(b)) - 1<<(23+fractionBits)
	clock, rest := abs(v)>>fractionBits, abs(v)&(1<<fractionBits-1)
	return fmt.Sprintf("%s%02d:%02d:%02d", sign(v < 0), clock>>12&0x3ff, clock>>6&63, clock&63) + fraction(uint64(rest), digits)
}

func sign(negative bool) string {
	if negative {
		return "-"
	}
	return ""
}

func abs(v int64) int64 { return max(v, -v) }

func formatTimestamp(seconds uint64, suffix string) string {
	if seconds == 0 {
		return "0000-00-00 00:00:00" + suffix
	}
	return time.Unix(int64(seconds), 0).UTC().Format(time.DateTime) + suffix
}

// formatPacked formats a packed DATETIME: year*13+month, day (5 bits), hour (5), minute (6) and
// second (6).
func formatPacked(v uint64) string {
	month := v >> 22
	return fmt.Sprintf("%04d-%02d-%02d %02d:%02d:%02d", month/13, month%13, v>>17&31, v>>12&31, v>>6&63, v&63)
}

// fraction formats fractional seconds with the given number of digits. MySQL stores an even number
// of digits, so v has one extra digit if the given number is odd.
func fraction(v uint64, digits int) string {
	if digits == 0 {
		return ""
	}
	return ("." + fmt.Sprintf("%0*d", (digits+1)/2*2, v))[:digits+1]
}
