package rewrite

import (
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// program rewrites the definition of a stored program. The parameter head is the part of the
// definition before the first semicolon. It returns the offset at which the definition ends. The
// statements in the body are stored rather than executed, so only some rules apply to them: those
// for DDL such as CREATE TABLE, for global privileges, and for FLUSH LOGS.
func (r *rewriter) program(head stmt) (end int) {
	skipped := r.session.inDump() && definesSystemObject(head.Tokens, r.Schema)
	text := r.editor.Text
	s, body := head, bodyStart(head.Tokens)
	for {
		if !skipped {
			r.definition(s.Tokens)
			if at := s.Find(0, "grant", "revoke"); at >= 0 { // both are reserved words
				r.globalGrant(s.From(at), false)
			}
			if at := s.Find(0, "flush"); at >= 0 && (at == body || s.Is(at-1, "begin", "then", "else", "do", "loop", "repeat")) {
				r.flushLogs(s.From(at))
			}
		}
		if r.depth += depthChange(s.Tokens, body); r.depth <= 0 || s.to == len(text) {
			break
		}
		if s, body = r.read(s.to+1), 0; r.lexer.Unterminated() || s.ambiguous {
			break
		}
	}
	if r.depth != 0 || r.lexer.InExecutableComment() {
		r.session = Session{}
		return len(text)
	}
	head.to = s.to
	if skipped {
		r.skip(head, ruleSystemSchema)
	}
	return s.to
}

// bodyStart returns the index of the first token of a stored program's body, or -1.
func bodyStart(s sqltext.Tokens) int {
	d := ddl.Parse(s)
	i := d.Next
	switch d.Kind {
	case ddl.Event:
		return afterKeyword(s, i, "do")
	case ddl.Function:
		return s.Find(i, "return", "begin", "if", "case", "loop", "repeat", "while")
	case ddl.Trigger:
		if i = s.Skip(afterKeyword(s, i, "each"), "row"); s.Is(i, "follows", "precedes") {
			i += 2
		}
		return i
	}
	i = s.SkipParentheses(i)
	for s.At(i).Kind == sqltext.String || s.Is(i, "comment", "language", "sql", "not", "deterministic", "contains", "no",
		"reads", "modifies", "data", "security", "definer", "invoker") {
		i++
	}
	return i
}

// depthChange returns how much the nesting depth of compound statements (such as BEGIN ... END)
// changes between token i and the next semicolon.
func depthChange(s sqltext.Tokens, i int) (change int) {
	for {
		switch {
		case s.Is(i+1, ":"): // a label
			i += 2
		case s.Is(i, "begin", "loop", "repeat"):
			change, i = change+1, i+1
		case s.Is(i, "if", "case"):
			change, i = change+1, afterKeyword(s, i+1, "then")
		case s.Is(i, "while"):
			change, i = change+1, afterKeyword(s, i+2, "do")
		case s.Is(i, "elseif", "when"):
			i = afterKeyword(s, i+1, "then")
		case s.Is(i, "else"):
			i++
		case s.Is(i, "declare") && s.Match(i+2, "handler", "for"):
			i = AfterConditions(s, i+4)
		case s.Is(i, "end", "until"):
			return change - 1
		default:
			return change
		}
	}
}

// afterKeyword returns the index after the first occurrence of a keyword outside parentheses and
// CASE expressions. It returns len(s) if there is no such occurrence.
func afterKeyword(s sqltext.Tokens, from int, keyword string) int {
	cases := 0
	for i := s.Find(from, keyword, "case", "end"); i >= 0; i = s.Find(i+1, keyword, "case", "end") {
		switch {
		case s.Is(i, "case"):
			cases++
		case s.Is(i, "end"):
			cases = max(cases-1, 0)
		case cases == 0:
			return i + 1
		}
	}
	return len(s)
}

// AfterConditions returns the index of the token after the condition list of a DECLARE ... HANDLER
// statement. The list begins at index i.
func AfterConditions(s sqltext.Tokens, i int) int {
	for {
		i = max(s.Skip(i, "not"), s.Skip(i, "sqlstate"), s.Skip(i, "sqlstate", "value")) + 1
		if !s.Is(i, ",") {
			return i
		}
		i++
	}
}
