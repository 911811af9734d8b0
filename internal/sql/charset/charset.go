// Package charset converts text between MySQL's character sets and UTF-8, exactly as the server
// does.
//
// The server's mappings differ from the published ones. For example, its latin1 assigns the five
// bytes that Windows-1252 leaves out. The files in the directory tables are therefore generated
// from the server's CONVERT function: go test -run TestTablesEqualServer -update.
package charset

import (
	"strconv"
	"strings"
	"sync"
	"unicode/utf8"
)

// GB18030 is the ID of gb18030_chinese_ci, the default collation of the gb18030 character set.
const GB18030 = 248

// Set is a character set. It is safe for concurrent use.
type Set struct {
	// Name is the name in information_schema.character_sets.
	Name string

	codec func() codec
}

// codec converts single characters.
type codec interface {
	// decode returns the first character of a text that is not empty, and its size in bytes. The
	// size is 0 if the text does not begin with an assigned code.
	decode(text string) (r rune, size int)
	// append appends the code of a character. It reports false if there is none.
	append(b []byte, r rune) ([]byte, bool)
}

type index struct {
	byName      map[string]*Set
	byCollation map[uint16]*Set
}

// sets reads tables/collations.txt, in which each line has a name and the IDs of its collations.
var sets = sync.OnceValue(func() index {
	x := index{map[string]*Set{}, map[uint16]*Set{}}
	for line := range strings.Lines(readTable("collations")) {
		fields := strings.Fields(line)
		set := &Set{Name: fields[0]}
		set.codec = sync.OnceValue(func() codec {
			if c, ok := unicodeCodecs[set.Name]; ok {
				return c
			}
			return parseTable(readTable(set.Name))
		})
		x.byName[set.Name] = set
		for _, id := range fields[1:] {
			x.byCollation[uint16(must(strconv.ParseUint(id, 10, 16)))] = set
		}
	}
	x.byName["utf8"] = x.byName["utf8mb3"]
	return x
})

// ByCollation returns the character set of a collation ID, or nil if the ID is unknown.
func ByCollation(id uint16) *Set { return sets().byCollation[id] }

// ByName returns the character set with a lowercase name, or nil if the name is unknown.
func ByName(name string) *Set { return sets().byName[name] }

// Decode converts text to UTF-8. Like the server, it replaces each byte that does not begin a
// character with a question mark. It then reports false. The character set binary is read as
// UTF-8, as the server does for names.
func (s *Set) Decode(text string) (decoded string, ok bool) {
	c, b := s.codec(), make([]byte, 0, len(text))
	ok = true
	for text != "" {
		r, size := c.decode(text)
		if size == 0 {
			r, size = '?', 1
			ok = false
		}
		b, text = utf8.AppendRune(b, r), text[size:]
	}
	return string(b), ok
}

// Encode returns bytes that the server converts to the given UTF-8 text. It reports false if there
// are none. Of several codes for one character, it chooses the lowest.
func (s *Set) Encode(text string) (encoded string, ok bool) {
	if !utf8.ValidString(text) {
		return "", false
	}
	c, b := s.codec(), make([]byte, 0, len(text))
	for _, r := range text {
		if b, ok = c.append(b, r); !ok {
			return "", false
		}
	}
	return string(b), true
}

// ExtendsASCII reports whether each ASCII character has its ASCII code. That is not so in the sets
// with wide characters, and in swe7, which has letters in place of some punctuation.
func (s *Set) ExtendsASCII() bool {
	_, wide := unicodeCodecs[s.Name].(wideCodec)
	return !wide && s.Name != "swe7"
}

// ReadText converts a column value with the given collation to UTF-8. It reports false if the
// character set is unknown or binary, or if the bytes are not valid in it.
func ReadText(b []byte, collation uint16) (string, bool) {
	if IsUTF8(collation) {
		return string(b), utf8.Valid(b)
	}
	switch set := ByCollation(collation); {
	case set == nil:
		return string(b), IsASCII(b)
	case set.Name == "binary":
		return "", false
	default:
		text, ok := set.Decode(string(b))
		return text, ok && !strings.ContainsRune(text, utf8.RuneError) // tis620 maps its unassigned codes to U+FFFD
	}
}

// IsUTF8 reports whether a collation belongs to utf8mb3 or utf8mb4.
func IsUTF8(id uint16) bool {
	switch id {
	case 33, 45, 46, 76, 83, 223:
		return true
	}
	return (id >= 192 && id <= 215) || (id >= 224 && id <= 247) || (id >= 255 && id <= 323)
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
