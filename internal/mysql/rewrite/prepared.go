package rewrite

import (
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Prepared is like Session.Rewrite, but for the text of a prepared statement. The result can be
// prepared, and has the same parameters. The rules for dumps do not apply.
func Prepared(text string, mode sqltext.Mode) (rewritten string, warnings []string) {
	c := Context{Mode: mode}
	if !mayRewrite(text, c) {
		return text, nil
	}
	r := newRewriter(text, c, Session{})
	r.prepared = true
	r.run()
	return r.editor.String(), r.warnings
}

// prepare rewrites the text of PREPARE ... FROM, if that text is a literal.
func (r *rewriter) prepare(s stmt) {
	source := s.From(3)
	if r.prepared || !s.Is(2, "from") || len(source) != 1 || source[0].Kind != sqltext.String {
		return
	}
	text, warnings := Prepared(source[0].Value(), r.Mode)
	if len(warnings) > 0 {
		r.editor.Replace(source, r.Mode.Text(text))
		r.addWarnings(warnings...)
	}
}

// skipPrepared replaces a prepared statement with "DO 0, ?, ...". The replacement has no effect,
// and has as many parameters as the original. SIGNAL, the usual replacement for a skipped
// statement, cannot be prepared.
func (r *rewriter) skipPrepared(s stmt, why rule) {
	parameters := 0
	for _, t := range s.Tokens {
		if t.Is("?") {
			parameters++
		}
	}
	r.editor.ReplaceRange(s.from, s.to, "DO 0"+strings.Repeat(", ?", parameters))
	r.warn(why)
}
