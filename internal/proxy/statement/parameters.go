package statement

import (
	"encoding/binary"
	"slices"
	"strconv"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// WithParameterTypes returns the tokens of a statement with a literal of the same type in place of each parameter
// that is NULL, an integer or a string. Integers keep their values, and strings become empty.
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
		return sqltext.Token{Kind: sqltext.Number, Text: integerText(p)}
	case wire.TypeVarchar, wire.TypeVarString, wire.TypeString, wire.TypeBlob:
		return sqltext.Token{Kind: sqltext.String, Text: "''"}
	}
	return sqltext.Token{Kind: sqltext.Symbol, Text: "?"}
}

func integerText(p wire.Parameter) string {
	var padded [8]byte
	unused := 8 * (len(padded) - copy(padded[:], p.Value))
	n := binary.LittleEndian.Uint64(padded[:])
	if p.Unsigned {
		return strconv.FormatUint(n, 10)
	}
	return strconv.FormatInt(int64(n<<unused)>>unused, 10)
}
