package rewrite

import "github.com/phxsql/phxsql/internal/mysql/sqltext"

// Kill parses KILL [CONNECTION | QUERY] and returns its operand, if that is a number, a string or a
// user variable, possibly in parentheses. It reports false for any other text.
func Kill(text string) (operand string, query, ok bool) {
	l := sqltext.NewLexer(text, sqltext.Mode{})
	if !l.Next().Is("kill") {
		return "", false, false
	}
	t := l.Next()
	if query = t.Is("query"); query || t.Is("connection") {
		t = l.Next()
	}
	open := 0
	for ; t.Is("("); t = l.Next() {
		open++
	}
	operand = t.Text
	switch {
	case t.Is("@"):
		name := l.Next()
		operand, ok = operand+name.Text, name.IsName() || name.Kind == sqltext.String
	default:
		ok = t.Kind == sqltext.Number || t.Kind == sqltext.String
	}
	for ; ok && open > 0; open-- {
		ok = l.Next().Is(")")
	}
	return operand, query, ok && atEnd(l)
}
