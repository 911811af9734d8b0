package rewrite

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// MaxStatements limits the number of statements in a Script.
const MaxStatements = 1 << 18

// Syntax is what is known about how a server will read the next text of a session.
type Syntax struct {
	Mode   sqltext.Mode
	Doubts sqltext.Doubts
	// MultiStatements is set if the server may accept several statements in one text.
	MultiStatements bool
}

// Recognize splits a text into statements as the server does, and stores them in the script, whose memory
// it reuses. It follows changes of sql_mode and the character set from one statement to the next. It
// returns the syntax that applies after all statements have succeeded.
//
// Of a query or a DML statement without an inner semicolon, it reads only the first token.
func Recognize(script *sqltext.Script, text string, syntax Syntax) (after Syntax) {
	*script = sqltext.Script{Text: text, Statements: script.Statements[:0]}
	r := recognizer{Syntax: syntax, lexer: sqltext.NewLexer(text, syntax.Mode), end: len(strings.TrimRight(text, "; \t\r\n"))}
	r.modes.sqlModeUnknown = syntax.Doubts&(sqltext.DoubtQuotes|sqltext.DoubtEscapes) != 0
	r.modes.charsetUnknown = syntax.Doubts&sqltext.DoubtEncoding != 0
	for from := 0; from < r.end; {
		s := r.statement(text, from)
		from = s.To + 1
		if s.Verb.Kind == sqltext.End || s.Verb.Is(";") {
			continue
		}
		if len(script.Statements) == MaxStatements {
			script.Truncated = true
			break
		}
		script.Statements = append(script.Statements, s)
		r.follow(&s)
	}
	return r.Syntax
}

// ScriptOf is like Recognize, for a text whose mode is known and whose memory need not be reused.
func ScriptOf(text string, mode sqltext.Mode) *sqltext.Script {
	script := new(sqltext.Script)
	Recognize(script, text, Syntax{Mode: mode, MultiStatements: true})
	return script
}

type recognizer struct {
	Syntax // at the current statement
	modes  modeTracker
	lexer  sqltext.Lexer
	end    int // the length of the text without final semicolons
}

// statement reads the statement that begins at an offset.
func (r *recognizer) statement(text string, from int) sqltext.Statement {
	r.lexer.Mode = r.Mode
	s := sqltext.Statement{Verb: r.lexer.Next(), From: from, To: r.end, Doubts: r.Doubts}
	s.Rest = r.lexer
	switch {
	case !strings.Contains(text[from:r.end], ";"):
	case !r.MultiStatements && s.Verb.Is("insert", "replace", "update"): // the semicolon is data, or a syntax error
	case s.Verb.Is("create", "alter"):
		s.To = min(r.definitionEnd(s.Verb), r.end)
	default:
		s.To = min(r.semicolon(s.Verb, nil), r.end)
	}
	return s
}

// semicolon returns the offset of the first semicolon from token t on, or of the end of the text. It
// collects the tokens before it, if the second argument is not nil.
func (r *recognizer) semicolon(t sqltext.Token, into *sqltext.Tokens) int {
	for ; t.Kind != sqltext.End && t.Text != ";"; t = r.lexer.Next() {
		if into != nil && len(*into) < maxTokens {
			*into = append(*into, t)
		}
	}
	return t.From
}

// definitionEnd is like semicolon, but skips the body of a stored program.
func (r *recognizer) definitionEnd(verb sqltext.Token) int {
	var part sqltext.Tokens
	end := r.semicolon(verb, &part)
	if !part.DefinesProgram() {
		return end
	}
	for depth := depthChange(part, bodyStart(part)); depth > 0 && end < r.end; depth += depthChange(part, 0) {
		part = part[:0]
		end = r.semicolon(r.lexer.Next(), &part)
	}
	return end
}

// follow applies the changes of syntax that a statement makes.
func (r *recognizer) follow(s *sqltext.Statement) {
	if s.Verb.Is("execute") {
		r.modes.forget()
		r.Doubts = sqltext.DoubtQuotes | sqltext.DoubtEscapes | sqltext.DoubtEncoding
		return
	}
	if !s.Verb.Is("set") {
		return
	}
	items := parseSet(s.Head(maxTokens))
	r.Mode = r.modes.apply(r.Mode, items)
	doubt := func(variable string, unknown bool, doubts sqltext.Doubts) {
		if !slices.ContainsFunc(items, func(item setItem) bool { return item.scope == scopeSession && item.name == variable }) {
			return
		}
		r.Doubts &^= doubts
		if unknown {
			r.Doubts |= doubts
		}
	}
	doubt("sql_mode", r.modes.sqlModeUnknown, sqltext.DoubtQuotes|sqltext.DoubtEscapes)
	doubt("character_set_client", r.modes.charsetUnknown, sqltext.DoubtEncoding)
}
