package rewrite

import (
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// program rewrites the definition of a stored program, of which head is the part before the first
// semicolon. It returns the offset at which the definition ends. The statements in the body are
// stored rather than executed, so only some rules apply to them: those for DDL such as CREATE
// TABLE, for global privileges, and for FLUSH LOGS.
func (r *rewriter) program(head stmt) (end int) {
	whole := head.recognized
	r.lexer = whole.Rest
	var outline *syntax.Statement
	outline, whole.To = syntax.ReadDefinition(whole.Verb, &r.lexer)
	skipped := r.session.inDump() && definesSystemObject(head.Tokens, r.Schema)
	readable := !r.lexer.Unterminated() && whole.Certain()
	if readable && !skipped {
		r.programStatements(outline)
	}
	if !readable || r.lexer.InExecutableComment() || (outline.Unknown && outline.Body() != nil) {
		r.session = Session{}
		return len(r.editor.Text)
	}
	if skipped {
		head.to = whole.To
		r.skip(head, ruleSystemSchema)
	}
	return whole.To
}

func (r *rewriter) programStatements(definition *syntax.Statement) {
	for _, part := range definition.Tokens.Parts() { // parameters and conditions can have collations too
		r.definition(part)
	}
	for s := range definition.All() {
		switch {
		case s.Tokens.Is(0, "grant", "revoke"):
			r.globalGrant(s.Tokens, false)
		case s.Begins("flush"):
			r.flushLogs(s.Tokens)
		}
	}
}

// Body returns the body of a stored program with its label, given its definition. It also includes
// any tokens that follow a part that cannot be read.
func Body(definition sqltext.Tokens) sqltext.Tokens {
	body := syntax.Parse(definition).Body()
	if body == nil || len(body.Tokens) == 0 {
		return nil
	}
	start := indexOf(definition, body.Tokens)
	if definition.Is(start-1, ":") {
		start -= 2
	}
	return definition[start:]
}
