package rehearsal

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/mysql/client"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// showValues formats the beginning of a row for a report.
func showValues(values [][]byte) string {
	const valueLength = 100
	var b []byte
	for i, v := range values {
		if len(b) > maxShown {
			break
		}
		if i > 0 {
			b = append(b, ", "...)
		}
		switch {
		case v == nil:
			b = append(b, "NULL"...)
		case utf8.Valid(v):
			b = strconv.AppendQuote(b, display.Clip(string(v[:min(len(v), 2*valueLength)]), valueLength))
		default:
			b = fmt.Appendf(b, "0x%X", v[:min(len(v), valueLength/2)])
		}
	}
	return string(b)
}

// sortable reports whether ORDER BY gives the values of a column a defined order.
func sortable(c client.Column) bool {
	return c.Type != wire.TypeJSON && c.Type != wire.TypeGeometry && c.Type != wire.TypeVector
}

// sortedLength is the number of characters that a sort compares in any collation, with the default max_sort_length.
const sortedLength = 250

var ligatures = strings.NewReplacer("ß", "s", "ss", "s", "æ", "ae", "œ", "oe", "ø", "o", "ł", "l", "đ", "d")

// foldValues returns values that are equal wherever GROUP BY or ORDER BY may be unable to tell the originals
// apart: without case, accents and trailing spaces, and without what is beyond max_sort_length.
func foldValues(values [][]byte, columns []client.Column) [][]byte {
	folded := make([][]byte, len(values))
	for i, v := range values {
		switch {
		case v == nil || !sortable(columns[i]):
		case columns[i].Binary:
			folded[i] = v[:min(len(v), sortedLength)]
		default:
			text := string(v)
			if !utf8.Valid(v) {
				text = fromLatin1(v)
			}
			text = ligatures.Replace(strings.ToLower(sqltext.FoldRoutineName(display.ClipRunes(text, sortedLength))))
			folded[i] = []byte(strings.TrimRight(text, " "))
		}
	}
	return folded
}

func fromLatin1(b []byte) string {
	runes := make([]rune, len(b))
	for i, c := range b {
		runes[i] = rune(c)
	}
	return string(runes)
}
