package sqltext

import (
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"
)

// FoldRoutineName normalizes a routine's name, given in UTF-8, so that all spellings of the name
// are equal. It follows utf8mb3_general_ci, the collation in which the server compares these names.
// That collation ignores case, and the accents of most Latin, Greek and Cyrillic letters. Unlike
// the server, FoldRoutineName also treats a few distinct rare letters as equal.
func FoldRoutineName(name string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == 'ß':
			return 's'
		case r == 'ϲ':
			return 'σ'
		case r == 'й', r == 'Й': // not an accented И
		case r >= 0xc0 && r < 0x500, r >= 0x1e00 && r < 0x2000:
			if unicode.IsLetter(r) {
				r = []rune(norm.NFD.String(string(r)))[0]
			}
		}
		return unicode.ToLower(unicode.ToUpper(r))
	}, name)
}
