package sqltext

import (
	"slices"
	"strconv"
	"strings"
)

// Mode holds the settings that affect how the server splits a statement into tokens. The zero value
// stands for UTF-8 and the default sql_mode.
type Mode struct {
	NoBackslashEscapes bool
	ANSIQuotes         bool
	Encoding           Encoding
	// Version is the server version, in the format of executable comments: 90704 for 9.7.4. If
	// Version is zero, the lexer treats every executable comment with a five-digit version as
	// executed.
	Version int
}

// WithSQLMode returns m with the settings of an sql_mode value.
func (m Mode) WithSQLMode(value string) Mode {
	modes := strings.Split(strings.ToUpper(value), ",")
	m.NoBackslashEscapes = slices.Contains(modes, "NO_BACKSLASH_ESCAPES")
	m.ANSIQuotes = slices.Contains(modes, "ANSI_QUOTES") || slices.Contains(modes, "ANSI")
	return m
}

// ParseVersion converts a version string such as "9.7.4-log" to the number that Mode.Version uses.
// It returns 0 for other text.
func ParseVersion(text string) int {
	major, rest, _ := strings.Cut(text, ".")
	minor, rest, _ := strings.Cut(rest, ".")
	patch := strings.TrimSuffix(rest, strings.TrimLeft(rest, "0123456789"))
	version := 0
	for _, part := range [...]string{major, minor, patch} {
		n, err := strconv.Atoi(part)
		if err != nil {
			return 0
		}
		version = version*100 + n
	}
	return version
}

// Encoding is a class of client character sets that are tokenized alike. The class matters because
// in some character sets, such as gbk, the second byte of a character can equal a backslash or a
// backtick.
type Encoding uint8

// The classes of character sets.
const (
	UTF8       Encoding = iota
	OtherASCII          // any other character set in which bytes below 0x80 are always ASCII
	Latin1              // like OtherASCII, but 0xA0 is white space; also latin2, cp1250 and others
	CP866               // like OtherASCII, but 0xFF is white space; also cp852 and keybcs2
	GBK                 // also gb18030, whose four-byte characters contain no punctuation
	Big5
	ShiftJIS // also cp932
)

// EncodingOf returns the Encoding with which to tokenize text in the named character set.
func EncodingOf(charset string) Encoding {
	switch strings.ToLower(charset) {
	case "utf8", "utf8mb3", "utf8mb4":
		return UTF8
	case "gbk", "gb18030":
		return GBK
	case "latin1", "latin2", "latin5", "latin7", "cp1250", "dec8", "greek", "hebrew", "armscii8", "geostd8":
		return Latin1
	case "cp852", "cp866", "keybcs2":
		return CP866
	case "big5":
		return Big5
	case "sjis", "cp932":
		return ShiftJIS
	}
	return OtherASCII
}

// EncodingOfCollation returns the Encoding with which to tokenize text, given the ID of a collation
// of the text's character set. Where EncodingOf would return OtherASCII, it returns UTF8, which is
// tokenized in the same way.
func EncodingOfCollation(id uint16) Encoding {
	switch id {
	case 28, 87, 248, 249, 250:
		return GBK
	case 2, 3, 5, 8, 9, 15, 16, 20, 21, 25, 26, 27, 30, 31, 32, 34, 41, 42, 44, 47, 48, 49, 64, 66, 69, 70, 71, 77, 78, 79, 92, 93, 94, 99:
		return Latin1
	case 36, 37, 40, 68, 73, 81:
		return CP866
	case 1, 84:
		return Big5
	case 13, 88, 95, 96:
		return ShiftJIS
	}
	return UTF8
}

// Width returns 2 if text begins with a two-byte character that must not be split, and otherwise 1.
func (e Encoding) Width(text string) int {
	if e < GBK || len(text) < 2 {
		return 1
	}
	lead, trail := text[0], text[1]
	low, pair := trail >= 0x40 && trail <= 0x7e, false
	switch e {
	case GBK:
		pair = lead >= 0x81 && lead <= 0xfe && (low || (trail >= 0x80 && trail <= 0xfe))
	case Big5:
		pair = lead >= 0xa1 && lead <= 0xf9 && (low || (trail >= 0xa1 && trail <= 0xfe))
	case ShiftJIS:
		pair = ((lead >= 0x81 && lead <= 0x9f) || (lead >= 0xe0 && lead <= 0xfc)) && (low || (trail >= 0x80 && trail <= 0xfc))
	}
	if pair {
		return 2
	}
	return 1
}
