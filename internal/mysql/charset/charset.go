// Package charset maps MySQL collation IDs to character encodings and converts text to UTF-8. The
// IDs are those of information_schema.collations.
package charset

import (
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"
)

// ReadText converts a column value with the given collation to UTF-8. It reports false if the
// character set is unknown or binary, or if the bytes are not valid in it.
func ReadText(b []byte, collation uint16) (string, bool) {
	const binary = 63
	e := storedSet(collation)
	switch {
	case collation == binary:
		return "", false
	case e == nil:
		known := IsUTF8(collation) || IsASCII(b)
		return string(b), known && utf8.Valid(b)
	}
	text, err := e.NewDecoder().String(string(b))
	return text, err == nil && !strings.ContainsRune(text, utf8.RuneError)
}

// IsUTF8 reports whether a collation belongs to utf8mb3 or utf8mb4.
func IsUTF8(id uint16) bool {
	switch id {
	case 33, 45, 46, 76, 83, 223:
		return true
	}
	return (id >= 192 && id <= 215) || (id >= 224 && id <= 247) || (id >= 255 && id <= 323)
}

// storedSet returns the encoding for a column's collation. It covers the client character sets, and
// also those that only columns can use, such as utf16.
func storedSet(id uint16) encoding.Encoding {
	switch {
	case id == 56 || id == 62:
		return unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM)
	case id == 35 || id == 54 || id == 55 || id == 90 || id == 159, id >= 101 && id <= 124, id >= 128 && id <= 151:
		return unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM) // ucs2 is a subset of UTF-16
	case id == 60 || id == 61, id >= 160 && id <= 183:
		return utf32.UTF32(utf32.BigEndian, utf32.IgnoreBOM)
	}
	return characterSets[id]
}

// IsASCII reports whether text consists of 7-bit characters only.
func IsASCII[T string | []byte](text T) bool {
	for i := range len(text) {
		if text[i] >= utf8.RuneSelf {
			return false
		}
	}
	return true
}
