package sqltext

import (
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"
)

// FoldRoutineName returns the same text for all spellings of a routine's name in UTF-8. The server
// compares these names in utf8mb3_general_ci, which ignores case. That collation also ignores the
// accents of most Latin, Greek and Cyrillic letters. FoldRoutineName treats a few rare letters as
// equal although the server distinguishes them.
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
