package rewrite

import "github.com/phxsql/phxsql/internal/sql/sqltext"

// Split divides tokens into statements. The definition of a stored program counts as one statement,
// even if its body contains semicolons.
func Split(tokens sqltext.Tokens) (statements []sqltext.Tokens) {
	from := 0
	to := 0
	depth := 0
	for _, s := range tokens.Split(";") {
		if depth > 0 {
			depth += depthChange(s, 0)
		} else if s.DefinesProgram() {
			depth = depthChange(s, bodyStart(s))
		}
		if to += len(s) + 1; depth <= 0 || to > len(tokens) {
			statements, from = append(statements, tokens[from:to-1]), to
		}
	}
	return statements
}

// Body returns the body of a stored program, given its definition.
func Body(definition sqltext.Tokens) sqltext.Tokens {
	return definition.From(max(bodyStart(definition), 0))
}
