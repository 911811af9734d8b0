package rewrite

import (
	"strings"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Session records whether a client connection is loading a dump, in which case additional rules
// apply. A Session can be copied. The zero value is a new or reset session.
type Session struct {
	// saved has one bit for each system variable in dumpMarkers. A bit is set when a dump saves
	// that variable in a user variable, and is cleared when the dump restores the variable.
	saved uint8
	// pump counts how many consecutive statements have matched the header that mysqlpump writes at
	// the start of a dump; see pumpHeader.
	pump uint8
}

// Context is the state of a session as the server last reported it.
type Context struct {
	Mode            sqltext.Mode
	Schema          string
	MultiStatements bool
	// Encrypted is set if the cluster is encrypted at rest.
	Encrypted bool
}

// Rewrite returns the text that the server should execute, and one warning for each rule that
// applied. If a statement is replaced with SIGNAL, no warning is returned for it, because the
// server raises the warning. For queries and DML statements that do not involve the mysql schema,
// Rewrite allocates no memory.
func (s *Session) Rewrite(text string, c Context) (rewritten string, warnings []string) {
	if !s.inDump() && !mayRewrite(text, c) {
		s.pump = 0
		return text, nil
	}
	r := newRewriter(text, c, *s)
	r.run()
	*s = r.session
	return r.editor.String(), r.warnings
}

// AsDumpStatement rewrites a single statement as if it were part of a dump.
func AsDumpStatement(text string, mode sqltext.Mode) string {
	s := Session{saved: 1}
	text, _ = s.Rewrite(text, Context{Mode: mode})
	return text
}

// rewrittenVerbs are the first keywords of the statements that can be rewritten outside a dump.
var rewrittenVerbs = []string{"set", "grant", "revoke", "lock", "unlock", "flush", "create", "alter", "prepare"}

// mayRewrite quickly reports whether any rule might apply to a text. It can return false positives,
// because it treats every semicolon as the end of a statement, even one inside a string.
func mayRewrite(text string, c Context) bool {
	const longestVerb = len("prepare")
	if l := sqltext.NewLexer(text, c.Mode); l.Next().Is(rewrittenVerbs...) || mayUseAccountTables(text, c.Schema) {
		return true
	}
	for c.MultiStatements {
		_, text, _ = strings.Cut(text, ";")
		if text = strings.TrimSpace(text); text == "" {
			break
		}
		l := sqltext.NewLexer(text[:min(len(text), longestVerb+1)], c.Mode)
		if mayBeIgnored := strings.IndexByte("/-#", text[0]) >= 0 || text[0] >= utf8.RuneSelf; mayBeIgnored || l.Next().Is(rewrittenVerbs...) {
			return true
		}
	}
	return false
}
