package rewrite

import "github.com/phxsql/phxsql/internal/sql/sqltext"

// Kill parses KILL [CONNECTION | QUERY] and returns its operand, if that is a number, a string or a
// user variable, possibly in parentheses. It reports false for any other script.
func Kill(script *sqltext.Script) (operand string, query, ok bool) {
	s := script.Only()
	if s == nil || !s.Verb.Is("kill") {
		return "", false, false
	}
	t := s.Head(maxTokens).From(1)
	query = t.Is(0, "query")
	if query || t.Is(0, "connection") {
		t = t[1:]
	}
	for t.Is(0, "(") && t.Is(len(t)-1, ")") {
		t = t[1 : len(t)-1]
	}
	switch {
	case len(t) == 1 && (t[0].Kind == sqltext.Number || t[0].Kind == sqltext.String):
		return t[0].Text, query, true
	case len(t) == 2 && t.Is(0, "@") && (t[1].IsName() || t[1].Kind == sqltext.String):
		return "@" + t[1].Text, query, true
	}
	return "", false, false
}
