package statement

import (
	"slices"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// FinalCommit is the last statement of a procedure that commits nowhere else, and returns neither rows nor parameters.
// A commit then proves that a call has completed.
type FinalCommit struct {
	Text string // empty for any other procedure
	Mode sqltext.Mode
}

var characteristicWords = []string{
	"comment", "language", "sql", "not", "deterministic", "contains", "no", "reads", "modifies", "data", "security", "definer", "invoker",
}

// finalCommitOf accepts a procedure that is one DML statement or one transaction. The tokens begin with its parameters.
func finalCommitOf(t sqltext.Tokens) string {
	if slices.ContainsFunc(listAt(t, 0), func(parameter sqltext.Tokens) bool { return parameter.Is(0, "out", "inout") }) {
		return ""
	}
	body := t.From(t.SkipParentheses(0))
	for body.Is(0, characteristicWords...) || body.At(0).Kind == sqltext.String {
		body = body[1:]
	}
	parts := body.From(body.Skip(0, "begin")).Parts()
	if body.Is(0, "begin") && len(parts) > 0 {
		parts = skipDeclarations(parts[:len(parts)-1])
	}
	switch last := len(parts) - 1; {
	case last == 0 && beginsWrite(parts[0], 0),
		last > 0 && parts[0].Match(0, "start", "transaction") && parts[last].Is(0, "commit") && !slices.ContainsFunc(parts[1:last], mayCommitOrReturn):
		return parts[last].Join()
	}
	return ""
}

// skipDeclarations skips variables whose defaults call no function, and handlers that only roll back and exit.
func skipDeclarations(parts []sqltext.Tokens) []sqltext.Tokens {
	for len(parts) > 0 && parts[0].Is(0, "declare") {
		s := parts[0]
		handler := s.Skip(0, "declare", "exit", "handler", "for", "sqlexception")
		switch value := s.Find(0, "default"); {
		case s.Is(handler, "rollback"), !s.Is(2, "handler") && (value < 0 || s.Find(value, "(") < 0):
			parts = parts[1:]
		case s.Match(handler, "begin", "rollback") && len(parts) > 1 && parts[1].Is(0, "end"):
			parts = parts[2:]
		case s.Match(handler, "begin", "rollback") && len(parts) > 2 && parts[1].Is(0, "resignal") && parts[2].Is(0, "end"):
			parts = parts[3:]
		default:
			return parts
		}
	}
	return parts
}

// mayCommitOrReturn reports whether a statement, after any conditions of IF, may end the transaction or send rows.
func mayCommitOrReturn(s sqltext.Tokens) bool {
	s = s.From(s.Skip(0, "else"))
	for s.Is(0, "if", "elseif") && s.Find(0, "then") > 0 {
		s = s.From(s.Find(0, "then") + 1)
	}
	switch {
	case s.Is(0, "set"):
		return s.Is(1, "password", "default", "resource") || slices.Contains(identifiers(s), NameOf("autocommit"))
	case s.Is(0, "select"):
		return s.Find(0, "into") < 0
	}
	return !beginsWrite(s, 0) && !s.Is(0, "signal") && !s.Match(0, "end", "if")
}

func beginsWrite(s sqltext.Tokens, i int) bool {
	if s.Is(i-1, ".", "@", "for") {
		return false
	}
	return s.Is(i, "update", "delete") || (s.Is(i, "insert", "replace") && !s.Is(i+1, "("))
}
