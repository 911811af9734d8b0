package rewrite

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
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
func Recognize(script *sqltext.Script, text string, before Syntax) (after Syntax) {
	*script = sqltext.Script{Text: text, Statements: script.Statements[:0]}
	r := recognizer{Syntax: before, lexer: sqltext.NewLexer(text, before.Mode), end: len(strings.TrimRight(text, "; \t\r\n"))}
	r.modes.sqlModeUnknown = before.Doubts&(sqltext.DoubtQuotes|sqltext.DoubtEscapes) != 0
	r.modes.charsetUnknown = before.Doubts&sqltext.DoubtEncoding != 0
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
	case s.Verb.Is("create", "alter") && s.Head(programHead).DefinesProgram():
		outline, end := syntax.ReadDefinition(s.Verb, &r.lexer)
		s.Outline, s.To = outline, min(end, r.end)
	default:
		t := s.Verb
		for t.Kind != sqltext.End && t.Text != ";" {
			t = r.lexer.Next()
		}
		s.To = min(t.From, r.end)
	}
	return s
}

// programHead is enough tokens to reach the kind of object in the definition of a stored program.
const programHead = 16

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
