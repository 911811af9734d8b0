package rewrite

import (
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// FromOlderVersion rewrites a statement from an older MySQL version (see sqltext.ParseVersion) so
// that it has the same effect on every later version. It quotes words that have since become
// reserved. From table DDL, it removes the clauses that the older version parses but ignores. It
// also removes ALGORITHM and LOCK, whose support varies by release.
func FromOlderVersion(text string, mode sqltext.Mode, version int) string {
	text = sqltext.QuoteReserved(text, mode, version)
	// In older versions, the default collation of utf8mb4 is utf8mb4_general_ci. If such a version
	// logged the definition of a stored program, add that collation explicitly to the text. Table
	// DDL does not need this, because the replica applies the old default to table DDL by itself.
	if version < NewUTF8MB4Default && sqltext.Tokenize(text, mode).DefinesProgram() {
		text = ExplicitCollation(text, mode)
	}
	for {
		s := sqltext.Head(text, mode, maxTokens)
		from, to := nextIgnored(s, version)
		if from == to {
			return text
		}
		switch first := s.Is(from-1, "(") || (s.Is(0, "alter") && from == ddl.Parse(s).Next); {
		case s.Is(from-1, ","):
			from--
		case first && s.Is(to, ","):
			to++
		}
		e := sqltext.Editor{Text: text}
		e.Remove(s[from:to])
		text = e.String()
	}
}

// nextIgnored returns the token range of the next clause to remove from DDL of an older MySQL
// version: a clause that the older version ignores, or an ALGORITHM or LOCK option. The range is
// empty if there is no such clause.
func nextIgnored(s sqltext.Tokens, version int) (from, to int) {
	d := ddl.Parse(s)
	if !d.Is(ddl.Create, ddl.Table, ddl.Index) && !d.Is(ddl.Alter, ddl.Table) && !d.Is(ddl.Drop, ddl.Index) {
		return 0, 0
	}
	body, foreign := d.Next, false
	for i := body; i < len(s) && !s.Match(i, "select"); i++ {
		value := s.Skip(i+1, "=")
		option := i == body || s.Is(i-1, ",") || d.Kind == ddl.Index
		switch {
		case option && s.Is(i, "algorithm") && s.Is(value, "inplace", "instant"), option && s.Is(i, "lock") && s.Is(value, "none", "shared"):
			return i, value + 1
		case version < 80016 && s.Match(i, "check", "("):
			return constraintStart(s, i), s.SkipParentheses(i + 1)
		case version < 80000 && s.Match(i, "desc") && s.Is(i+1, ",", ")") && s.Find(body, "order") < 0:
			return i, i + 1
		case s.Match(i, "foreign", "key") && !s.Is(i-1, "drop"):
			foreign = true
		case s.Match(i, "references"):
			if !foreign && version < 90000 { // before 9.0, REFERENCES in a column definition is ignored
				return i, referenceEnd(s, i)
			}
			foreign = false
		}
	}
	return 0, 0
}

// constraintStart returns where "[ADD] [CONSTRAINT [name]] CHECK" begins.
func constraintStart(s sqltext.Tokens, i int) int {
	if s.Is(i-2, "constraint") {
		i -= 2
	} else if s.Is(i-1, "constraint") {
		i--
	}
	if s.Is(i-1, "add") {
		i--
	}
	return i
}

// referenceEnd returns the index after the reference definition that begins at i.
func referenceEnd(s sqltext.Tokens, i int) int {
	_, _, i = s.QualifiedName(i + 1)
	if i = s.SkipParentheses(i); s.Is(i, "match") {
		i += 2
	}
	for s.Is(i, "on") && s.Is(i+2, "restrict", "cascade", "set", "no") {
		if i += 3; s.Is(i-1, "set", "no") {
			i++
		}
	}
	return min(i, len(s))
}
