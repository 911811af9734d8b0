package charset

import (
	"unicode/utf16"
	"unicode/utf8"
)

// maxBMP is the last character of Unicode's Basic Multilingual Plane.
const maxBMP = 0xffff

// unicodeCodecs holds the character sets that need no table.
var unicodeCodecs = map[string]codec{
	"binary":  utf8Codec{last: utf8.MaxRune},
	"utf8mb3": utf8Codec{last: maxBMP},
	"utf8mb4": utf8Codec{last: utf8.MaxRune},
	"ucs2":    wideCodec{unit: 2, last: maxBMP},
	"utf16":   wideCodec{unit: 2, last: utf8.MaxRune},
	"utf16le": wideCodec{unit: 2, last: utf8.MaxRune, littleEndian: true},
	"utf32":   wideCodec{unit: 4, last: utf8.MaxRune},
}

// utf8Codec is UTF-8 up to a last character.
type utf8Codec struct{ last rune }

func (c utf8Codec) decode(text string) (rune, int) {
	r, size := utf8.DecodeRuneInString(text)
	if r > c.last || (r == utf8.RuneError && size == 1) {
		return 0, 0
	}
	return r, size
}

func (c utf8Codec) append(b []byte, r rune) ([]byte, bool) { return utf8.AppendRune(b, r), r <= c.last }

// wideCodec is UTF-16 or UTF-32 up to a last character.
type wideCodec struct {
	unit         int // in bytes
	last         rune
	littleEndian bool
}

// shift returns the position, in bits, that a byte of a code unit has in the unit's value.
func (c wideCodec) shift(i int) int {
	if c.littleEndian {
		return 8 * i
	}
	return 8 * (c.unit - 1 - i)
}

// readUnit returns the first code unit of a text, or -1 if the text is too short.
func (c wideCodec) readUnit(text string) (r rune) {
	if len(text) < c.unit {
		return -1
	}
	for i := range c.unit {
		r |= rune(text[i]) << c.shift(i)
	}
	return r
}

func (c wideCodec) decode(text string) (rune, int) {
	r, size := c.readUnit(text), c.unit
	if c.unit == 2 && utf16.IsSurrogate(r) {
		r, size = utf16.DecodeRune(r, c.readUnit(text[size:])), 2*size
		if r == utf8.RuneError {
			return 0, 0
		}
	}
	if r > c.last || !utf8.ValidRune(r) {
		return 0, 0
	}
	return r, size
}

func (c wideCodec) append(b []byte, r rune) ([]byte, bool) {
	if c.unit == 2 && r > maxBMP {
		high, low := utf16.EncodeRune(r)
		return c.appendUnit(c.appendUnit(b, high), low), r <= c.last
	}
	return c.appendUnit(b, r), true
}

func (c wideCodec) appendUnit(b []byte, unit rune) []byte {
	for i := range c.unit {
		b = append(b, byte(unit>>c.shift(i)))
	}
	return b
}
