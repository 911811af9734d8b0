package sqltext

import (
	"path"
	"slices"
	"strings"
)

var patternEscapes = strings.NewReplacer(`\`, `\\`, `_`, `\_`, `%`, `\%`)

// Pattern returns a LIKE pattern that matches only the given text.
func Pattern(text string) string { return patternEscapes.Replace(text) }

// likeToGlob converts a LIKE pattern to a pattern for path.Match that matches every text that the
// LIKE pattern matches, and possibly others.
var likeToGlob = strings.NewReplacer(`\`, "", "%", "*", "_", "?")

// MayShowVariable reports whether SHOW VARIABLES with the given LIKE or WHERE clause may return the
// variable with the given lowercase name. It understands only simple clauses, such as the WHERE
// Variable_name IN ('a', 'b') that drivers send. For any other clause, it returns true.
func MayShowVariable(filter Tokens, name string) bool {
	return len(filter) == 0 || slices.ContainsFunc(filter, func(t Token) bool {
		if t.Kind != String {
			return !t.Is("like", "where", "variable_name", "=", "in", "or", "(", ",", ")")
		}
		matches, err := path.Match(likeToGlob.Replace(t.Lower()), name)
		return matches || err != nil
	})
}
