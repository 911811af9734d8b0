package statement

import (
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// WithParameterTypes returns the tokens of a statement with a literal of the same type in place of each parameter
// that is NULL, an integer or a string. Integers become 0, and strings become empty.
func WithParameterTypes(tokens sqltext.Tokens, parameters []wire.Parameter) sqltext.Tokens {
	tokens = slices.Clone(tokens)
	for i, t := range tokens {
		if t.Is("?") && len(parameters) > 0 {
			tokens[i] = literalLike(parameters[0])
			parameters = parameters[1:]
		}
	}
	return tokens
}

func literalLike(p wire.Parameter) sqltext.Token {
	if p.Null {
		return sqltext.Token{Kind: sqltext.Word, Text: "NULL"}
	}
	switch p.Type {
	case wire.TypeTiny, wire.TypeShort, wire.TypeLong, wire.TypeLongLong:
		return sqltext.Token{Kind: sqltext.Number, Text: "0"}
	case wire.TypeVarchar, wire.TypeVarString, wire.TypeString, wire.TypeBlob:
		return sqltext.Token{Kind: sqltext.String, Text: "''"}
	}
	return sqltext.Token{Kind: sqltext.Symbol, Text: "?"}
}
