package rewrite

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// maxTokens limits the number of tokens that are kept for one statement, to bound memory. If a
// statement is longer, only its first maxTokens tokens are examined, and only table options and
// collations are rewritten.
const maxTokens = 1 << 17

// rewriter applies the rules to one text, which can hold several statements.
type rewriter struct {
	Context       // the session's state at the current statement
	session       Session
	modes         modeTracker
	lexer         sqltext.Lexer
	editor        sqltext.Editor
	warnings      []string
	prepared      bool // the text is that of a prepared statement
	accountTables bool // the result of mayUseAccountTables for the text
}

// stmt is the text between two semicolons.
type stmt struct {
	sqltext.Tokens // empty if no rule applies to this kind of statement
	from, to       int
	versioned      bool // the statement begins in an executable comment
	ambiguous      bool // its tokens depend on an unknown sql_mode or character set
	truncated      bool // Tokens holds only the first maxTokens tokens
	recognized     sqltext.Statement
}

func newRewriter(text string, c Context, s Session) rewriter {
	return rewriter{
		Context: c, session: s, lexer: sqltext.NewLexer(text, c.Mode), editor: sqltext.Editor{Text: text},
		accountTables: mayUseAccountTables(text, c.Schema),
	}
}

// run rewrites the statements of the text. It stops at the first statement whose end cannot be
// found with certainty. In that case, it also assumes that the session is no longer loading a dump,
// because the dump's closing statements might be in the text that run has not read.
func (r *rewriter) run() {
	text := r.editor.Text
	for from := 0; from < len(text); {
		s := r.read(from)
		if r.lexer.Unterminated() || (r.lexer.InExecutableComment() && !s.DefinesProgram()) || s.ambiguous {
			r.session = Session{}
			return
		}
		switch {
		case s.DefinesProgram():
			s.to = r.program(s)
		case r.MultiStatements || atEnd(r.lexer):
			r.apply(s)
		}
		if !r.MultiStatements {
			return
		}
		from, r.lexer.Mode = s.to+1, r.Mode
	}
}

// atEnd reports whether only semicolons remain.
func atEnd(l sqltext.Lexer) bool {
	t := l.Next()
	for t.Is(";") {
		t = l.Next()
	}
	return t.Kind == sqltext.End
}

// read returns the statement that begins at the given offset, and consumes its terminating
// semicolon.
func (r *rewriter) read(from int) stmt {
	t := r.lexer.Next()
	s := stmt{from: from, versioned: r.lexer.InExecutableComment()}
	s.recognized = sqltext.Statement{Verb: t, From: from, Rest: r.lexer, Doubts: r.modes.doubts()}
	keep := r.needsTokens(t)
	if !keep && (!r.MultiStatements || !strings.Contains(r.editor.Text[from:], ";")) {
		r.lexer, s.to = sqltext.Lexer{}, len(r.editor.Text) // this is the last statement, so there is no need to find its end
		return s
	}
	for ; t.Kind != sqltext.End && t.Text != ";"; t = r.lexer.Next() {
		if s.truncated = len(s.Tokens) == maxTokens; keep && !s.truncated {
			s.Tokens = append(s.Tokens, t)
		}
	}
	s.to, s.recognized.To = t.From, t.From
	s.ambiguous = !s.recognized.Certain()
	return s
}

func (r *rewriter) needsTokens(verb sqltext.Token) bool {
	if verb.Is("insert", "replace") {
		return r.session.inDump() && r.Schema == systemSchema
	}
	if verb.Is("select", "(", "with", "delete", "truncate") && r.accountTables {
		return true
	}
	return verb.Is(rewrittenVerbs...) || verb.Is("drop", "use", "execute")
}

func (r *rewriter) apply(s stmt) {
	if !s.Is(0, "set") {
		r.session.pump = 0
	}
	switch {
	case r.session.inDump() && (r.systemObject(s) || (!s.truncated && r.account(s))):
	case r.session.inDump() && r.mariaDBTable(s):
	case s.Match(0, "alter", "instance"):
		r.rotateKey(s)
	case s.Is(0, "create", "alter"):
		r.definition(s.Tokens)
	case s.Is(0, "select", "(", "with", "delete") && s.truncated:
	case s.Is(0, "execute"), s.truncated:
		r.modes.forget() // the statement may have changed sql_mode or the character set
	case s.Is(0, "set"):
		r.set(s)
	case s.Is(0, "grant", "revoke"):
		r.grant(s)
	case s.Is(0, "select", "(", "with"):
		r.accountQuery(s.Tokens)
	case s.Is(0, "delete"):
		r.testGrants(s)
	case s.Is(0, "lock", "unlock"):
		r.instanceLock(s)
	case s.Is(0, "flush"):
		r.flushLogs(s.Tokens)
	case s.Is(0, "truncate"):
		r.truncateLog(s)
	case s.Is(0, "prepare"):
		r.prepare(s)
	case s.Is(0, "use"):
		r.Schema = s.At(1).Value()
	}
}

func (r *rewriter) warn(why rule) { r.addWarnings(why.warning()) }

func (r *rewriter) addWarnings(warnings ...string) {
	for _, w := range warnings {
		if !slices.Contains(r.warnings, w) {
			r.warnings = append(r.warnings, w)
		}
	}
}

// replace replaces tokens with the given text. An empty text removes them.
func (r *rewriter) replace(tokens sqltext.Tokens, with string, why rule) {
	if with == "" {
		r.editor.Remove(tokens)
	} else {
		r.editor.Replace(tokens, with)
	}
	r.warn(why)
}

// call replaces a statement with a call of a procedure in the mysql schema.
func (r *rewriter) call(s stmt, why rule, procedure string, arguments ...string) {
	r.editor.ReplaceRange(s.from, s.to, "CALL "+systemSchema+"."+procedure+"("+strings.Join(arguments, ", ")+")")
	r.warn(why)
}

// skip replaces a statement with a harmless substitute. The substitute is COMMIT if the original
// would commit implicitly, and otherwise a SIGNAL that only raises a warning. The server still
// responds, so the order of results and the status flags stay correct.
func (r *rewriter) skip(s stmt, why rule) {
	switch {
	case !s.Is(0, "set", "insert", "replace"):
		r.editor.ReplaceRange(s.from, s.to, "COMMIT AND NO CHAIN NO RELEASE")
		r.warn(why)
	case r.prepared:
		r.skipPrepared(s, why)
	default:
		r.editor.ReplaceRange(s.from, s.to, "SIGNAL SQLSTATE '01000' SET MESSAGE_TEXT = '"+why.warning()+"'")
	}
}
