package fingerprint

import "github.com/phxsql/phxsql/internal/sql/sqltext"

// ExactOf computes an exact fingerprint without the general one.
func ExactOf(text string) string {
	lexer := sqltext.NewLexer(text, sqltext.Mode{})
	f, _ := read(&lexer, nil, nil)
	return string(f.trimmed())
}
