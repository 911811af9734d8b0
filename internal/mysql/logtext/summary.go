package logtext

import (
	"strings"

	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

const (
	// LineLength is the number of characters that a list shows of a statement.
	LineLength = 120
	// maxSummary limits a summary, and maxShownList a list of columns that it keeps, in bytes.
	maxSummary, maxShownList = 240, 40
)

// Summary returns the beginning of a long statement with "…" in place of its long lists of columns, so that a line
// has room for the tables and conditions. It returns "" if there is nothing to omit. The text can also be a
// digest text or a fingerprint.
func Summary(text string) string {
	if len(text) <= LineLength {
		return ""
	}
	text = display.Prefix(text, MaxLength)
	tokens := sqltext.Tokenize(text, sqltext.Mode{})
	var b strings.Builder
	copied := 0
	for i := 0; i < len(tokens) && b.Len() <= maxSummary; i++ {
		end := endOfColumns(tokens, i)
		if end < 0 || tokens[end].From-tokens[i].To() <= maxShownList {
			continue
		}
		b.WriteString(text[copied:tokens[i].To()] + " … ")
		copied, i = tokens[end].From, end
	}
	if copied == 0 {
		return ""
	}
	return strings.ToValidUTF8(display.Prefix(b.String()+text[copied:], maxSummary), "")
}

// endOfColumns returns the index of the token that ends a list of several columns after token i, or -1.
func endOfColumns(tokens sqltext.Tokens, i int) int {
	const maxInsertHead = 8 // the tokens of INSERT LOW_PRIORITY IGNORE INTO a.b (
	var terminator string
	switch {
	case tokens.Is(i, "select") && !tokens.Is(i+1, "distinct"), tokens.Is(i, "distinct") && tokens.Is(i-1, "select"):
		terminator = "from"
	case tokens.Is(i, "set") && tokens.Is(0, "update"):
		terminator = "where"
	case tokens.Is(i, "(") && tokens.Is(0, "insert", "replace") && i < maxInsertHead && !tokens.Is(i-1, "values", "value") && !tokens.Is(i+1, "select"):
		terminator = ")"
	default:
		return -1
	}
	several := false
	for j, depth := i+1, 0; j < len(tokens) && depth >= 0 && !tokens.Is(j, ";"); j++ {
		switch t := tokens[j]; {
		case depth == 0 && t.Is(terminator) && !tokens.Is(j-1, "."):
			if !several {
				return -1
			}
			return j
		case t.Is("("):
			depth++
		case t.Is(")"):
			depth--
		case depth == 0 && t.Is(","):
			several = true
		}
	}
	return -1
}
