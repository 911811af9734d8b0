package rewrite

import (
	"strings"

	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// PrintedProgram corrects the SHOW CREATE output of a routine or scheduled event, so that the
// output can be executed. The server prints the comment and the return type with backslash escapes,
// even if the program's sql_mode has NO_BACKSLASH_ESCAPES. In that case, PrintedProgram removes the
// escapes. Other statements are returned unchanged.
func PrintedProgram(text string, mode sqltext.Mode) string {
	if !mode.NoBackslashEscapes || !strings.Contains(text, `\`) {
		return text
	}
	escaping := mode
	escaping.NoBackslashEscapes = false
	e := sqltext.Editor{Text: text}
	header := printedHeader(text, sqltext.Head(text, mode, maxTokens))
	for i, t := range header {
		if t.Kind == sqltext.String { // the server escapes a quote by doubling it, so the string ends at the same byte with or without backslash escapes
			e.Replace(header[i:i+1], mode.Text(sqltext.Head(t.Text, escaping, 1).At(0).Value()))
		}
	}
	return e.String()
}

// printedHeader returns the part of a SHOW CREATE definition that the server generates, as opposed
// to the text that it stores verbatim.
func printedHeader(text string, s sqltext.Tokens) sqltext.Tokens {
	switch d := ddl.Parse(s); {
	case d.Is(ddl.Create, ddl.Event):
		return s[:max(s.Find(d.Next, "do"), 0)]
	case d.Is(ddl.Create, ddl.Procedure, ddl.Function):
		header := s.From(s.SkipParentheses(d.Next))
		for i, t := range header {
			if text[t.From-1] == '\n' { // the body starts here: SHOW CREATE indents a routine's characteristics, but not its body
				return header[:i]
			}
		}
	}
	return nil
}
