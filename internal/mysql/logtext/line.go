package logtext

import (
	"cmp"
	"strings"
	"unicode"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// UnknownMode is the syntax of a text whose session's sql_mode is not known, as in the process list.
var UnknownMode = rewrite.Syntax{Doubts: sqltext.DoubtQuotes | sqltext.DoubtEscapes}

// ScriptWithoutValues is like WithoutValues, for all statements of a text.
func ScriptWithoutValues(script *sqltext.Script, v Validity) string {
	var b strings.Builder
	for i := 0; i < len(script.Statements) && b.Len() <= MaxLength; i++ {
		s := &script.Statements[i]
		if i > 0 {
			b.WriteString("; ")
		}
		b.WriteString(WithoutValues(s, v))
		if v == Invalid || !s.Certain() || (v != Valid && MentionsSecret(s.Text())) { // what follows may be the rest of a string
			break
		}
	}
	return b.String()
}

// Line returns a text without its values, as one printable line that the role viewer may see. A line of more
// than limit bytes first loses its lists of columns, and then its end.
func Line(text string, syntax rewrite.Syntax, v Validity, limit int) string {
	var script sqltext.Script
	rewrite.Recognize(&script, text, syntax)
	line := ScriptWithoutValues(&script, v)
	if len(line) > limit {
		line = cmp.Or(Summary(line), line)
	}
	return display.Clip(Printable(line), limit)
}

// Printable replaces the characters with which a name could control a terminal.
func Printable(s string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return '?'
		}
		return r
	}, s)
}
