package syntax

import "github.com/phxsql/phxsql/internal/sql/sqltext"

// Equality is a term of the form "column = value" or "column IN (values)".
type Equality struct {
	// Column is a name with up to two qualifiers. In a stored program, it can be a variable.
	Column sqltext.Tokens
	// Values are ranges of tokens that the caller must examine. Only a single operand is certainly
	// what the column is compared with: in "a = 1 IS NULL", the range is "1 IS NULL".
	Values []sqltext.Tokens
}

// Name returns the lowercase name of the column, without its qualifiers.
func (e Equality) Name() string { return e.Column[len(e.Column)-1].Lower() }

// Equalities returns terms that hold for every row that the block's WHERE clause selects. It does
// not find all such terms.
func (b *QueryBlock) Equalities() []Equality {
	const maxParentheses = 8
	return appendEqualities(nil, b.Where, maxParentheses)
}

func appendEqualities(list []Equality, condition sqltext.Tokens, depth int) []Equality {
	// These either bind less tightly than AND, or can enclose an AND of their own.
	if condition.Find(0, "or", "xor", "|", ":=", "between", "case", "{", ",", "interval", "select", "with", "table", "values") >= 0 {
		return list
	}
	for _, term := range condition.Split("and") {
		end := 1 // of the column's name
		for end < 5 && term.Is(end, ".") && term.At(end+1).IsName() {
			end += 2
		}
		switch rest := term.From(end + 1); {
		case isParenthesized(term) && depth > 0:
			list = appendEqualities(list, term[1:len(term)-1], depth-1)
		case !term.At(0).IsName():
		case term.Is(end, "="):
			list = append(list, Equality{term[:end], []sqltext.Tokens{rest}})
		case term.Is(end, "in") && isParenthesized(rest):
			list = append(list, Equality{term[:end], rest[1 : len(rest)-1].Split(",")})
		}
	}
	return list
}

func isParenthesized(t sqltext.Tokens) bool {
	return len(t) > 2 && t.Is(0, "(") && t.SkipParentheses(0) == len(t)
}
