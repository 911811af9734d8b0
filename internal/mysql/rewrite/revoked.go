package rewrite

import (
	"cmp"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/sqltext"
)

// PatternRevoke describes an executed REVOKE whose schema name is a pattern.
type PatternRevoke struct {
	// Missed is the schema that the REVOKE was meant for. It is set only if the REVOKE may have
	// succeeded without any effect. For example, a GRANT on `my\_app` is rewritten to `my_app`, so
	// REVOKE IF EXISTS on `my\_app` finds no grant, but still succeeds.
	Missed string
	// Accounts is the text that names the accounts.
	Accounts string
}

// RevokedPattern reports whether a statement is a REVOKE on a schema pattern. The parameter schema
// is the session's default schema.
func RevokedPattern(text, schema string, mode sqltext.Mode) (r PatternRevoke, ok bool) {
	if !sqltext.Head(text, mode, 1).Is(0, "revoke") {
		return r, false
	}
	s := sqltext.Head(text, mode, maxTokens)
	level := s.Skip(s.Find(1, "on")+1, "table")
	end, pattern := level+1, ""
	switch {
	case s.Match(level+1, ".", "*"):
		end, pattern = level+3, s.At(level).Value()
	case !s.Is(level, "*"):
		return r, false
	}
	if pattern = cmp.Or(pattern, schema); !strings.ContainsAny(pattern, `%\`) {
		return r, false
	}
	if name, literal := literalSchema(pattern, mode.Encoding); literal && name != pattern && s.SkipIfExists(1) > 1 {
		r = PatternRevoke{Missed: name, Accounts: join(s.From(end+1), sqltext.Token.Value)}
	}
	return r, true
}
