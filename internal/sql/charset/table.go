package charset

import (
	"embed"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
)

// Each file in tables, except collations.txt, lists the codes of one character set in ascending
// order. A line has a code in hexadecimal, and the characters of that code and of the following
// ones. They are given as a Go string, or as a range of code points:
//
//	00 U+0000..U+007F
//	8140 "丂丄丅丆"
//
//go:embed tables
var tables embed.FS

func readTable(name string) string { return string(must(tables.ReadFile("tables/" + name + ".txt"))) }

// must panics at an error. It is used only for the embedded tables.
func must[T any](value T, err error) T {
	if err != nil {
		panic(fmt.Sprintf("charset: read the embedded tables: %v", err))
	}
	return value
}

// code numbers the codes of a character set without large gaps. A code of up to three bytes is
// its big-endian value. The four-byte codes of gb18030 are counted from firstLongCode. Their first
// and third bytes are in the range 81 to FE, and the others are digits.
type code uint32

const (
	maxCodeSize        = 4
	firstLongCode code = 1 << 24
)

// codeOf returns the number of a code. It reports false if no character set can have these bytes.
func codeOf(b string) (c code, ok bool) {
	if len(b) < maxCodeSize {
		for i := range len(b) {
			c = c<<8 | code(b[i])
		}
		return c, len(b) == 1 || b[0] >= 0x80
	}
	for i := 0; i < maxCodeSize; i += 2 {
		lead, digit := b[i]-0x81, b[i+1]-'0'
		if lead >= 126 || digit >= 10 {
			return 0, false
		}
		c = c*1260 + code(lead)*10 + code(digit)
	}
	return firstLongCode + c, true
}

// append is the inverse of codeOf.
func (c code) append(b []byte) []byte {
	switch {
	case c >= firstLongCode:
		high, low := (c-firstLongCode)/1260, (c-firstLongCode)%1260
		return append(b, byte(0x81+high/10), byte('0'+high%10), byte(0x81+low/10), byte('0'+low%10))
	case c > 0xffff:
		return append(b, byte(c>>16), byte(c>>8), byte(c))
	case c > 0xff:
		return append(b, byte(c>>8), byte(c))
	}
	return append(b, byte(c))
}

// table is the codec of a character set that is not an encoding of Unicode.
type table struct {
	runes map[code]rune
	codes map[rune]code
	// The characters above the Basic Multilingual Plane have consecutive codes, which begin at
	// supplementary. It is 0 if the character set lacks them.
	supplementary code
}

// supplementaryCount is the number of characters above the Basic Multilingual Plane.
const supplementaryCount = 0x100000

func parseTable(text string) *table {
	t := &table{runes: map[code]rune{}, codes: map[rune]code{}}
	for line := range strings.Lines(text) {
		digits, characters, _ := strings.Cut(strings.TrimSpace(line), " ")
		first, _ := codeOf(string(must(hex.DecodeString(digits))))
		if characters == "U+10000..U+10FFFF" {
			t.supplementary = first
			continue
		}
		for i, r := range parseCharacters(characters) {
			t.runes[first+code(i)] = r
			if _, repeated := t.codes[r]; !repeated {
				t.codes[r] = first + code(i)
			}
		}
	}
	return t
}

func parseCharacters(text string) (characters []rune) {
	if strings.HasPrefix(text, `"`) {
		return []rune(must(strconv.Unquote(text)))
	}
	var first, last rune
	must(fmt.Sscanf(text, "%U..%U", &first, &last))
	for r := first; r <= last; r++ {
		characters = append(characters, r)
	}
	return characters
}

// decode relies on the fact that no code is the beginning of another.
func (t *table) decode(text string) (rune, int) {
	for size := 1; size <= min(len(text), maxCodeSize); size++ {
		c, ok := codeOf(text[:size])
		if !ok {
			break
		}
		if r, ok := t.runes[c]; ok {
			return r, size
		}
		if t.supplementary != 0 && c >= t.supplementary && c < t.supplementary+supplementaryCount {
			return maxBMP + 1 + rune(c-t.supplementary), size
		}
	}
	return 0, 0
}

func (t *table) append(b []byte, r rune) ([]byte, bool) {
	if r > maxBMP && t.supplementary != 0 {
		return (t.supplementary + code(r-maxBMP-1)).append(b), true
	}
	c, ok := t.codes[r]
	return c.append(b), ok
}
