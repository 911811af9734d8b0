package rewrite

import "github.com/phxsql/phxsql/internal/sql/sqltext"

// NewUTF8MB4Default is the version in which the default collation of utf8mb4 changed from
// utf8mb4_general_ci to utf8mb4_0900_ai_ci.
const NewUTF8MB4Default = 80001

// ExplicitCollation adds COLLATE utf8mb4_general_ci, the old default, wherever a statement declares
// utf8mb4 without a collation.
func ExplicitCollation(text string, mode sqltext.Mode) string {
	s, e := sqltext.Tokenize(text, mode), sqltext.Editor{Text: text}
	for i := range s {
		next := max(s.Skip(i, "character", "set"), s.Skip(i, "charset"))
		switch name := s.Skip(next, "="); {
		case next == i || !s.Is(name, "utf8mb4") || s.Is(s.Skip(name+1, "default"), "collate", "binary") || s.Is(i-1, "set", "binary") || inCast(s, i):
		case name > next:
			e.InsertAfter(s[name], "COLLATE=utf8mb4_general_ci")
		default:
			e.InsertAfter(s[name], "COLLATE utf8mb4_general_ci")
		}
	}
	return e.String()
}

// inCast reports whether the tokens before index i are the target type of a CAST or CONVERT, where
// COLLATE is not allowed.
func inCast(s sqltext.Tokens, i int) bool {
	if s.Is(i-1, ")") {
		i -= 3 // skip the length in parentheses
	}
	return s.Is(i-1, "char", "character") && s.Is(i-2, "as", ",")
}

// ConvertsToUTF8MB4 reports whether the text has an expression that gets the default collation of
// utf8mb4 from CAST, CONVERT or the introducer _utf8mb4. That default changed in MySQL 8.0. Such an
// expression cannot be rewritten to keep the collation of MySQL 5.7. Adding COLLATE would also
// change the expression's coercibility, which decides which collation a comparison uses.
func ConvertsToUTF8MB4(text string, mode sqltext.Mode) bool {
	s := sqltext.Tokenize(text, mode)
	for i := range s {
		name := max(s.Skip(i, "character", "set"), s.Skip(i, "charset"))
		switch {
		case s.Match(i, "using", "utf8mb4") && !s.Is(i+3, "collate"), s.Is(i, "_utf8mb4") && !s.Is(i+2, "collate"):
			return true
		case name > i && s.Is(name, "utf8mb4") && inCast(s, i) && s.Is(name+1, ")") && !s.Is(name+2, "collate"):
			return true
		}
	}
	return false
}
