package ddl

import "github.com/phxsql/phxsql/internal/sql/sqltext"

// ParseHead is like Parse, but reads at most limit tokens of a text, and only two if it is not DDL.
func ParseHead(text string, mode sqltext.Mode, limit int) Statement {
	if verbOf(sqltext.Head(text, mode, 2)) == NotDDL {
		return Statement{}
	}
	return Parse(sqltext.Head(text, mode, limit))
}

// ParseName reads a text that consists of name or schema.name, with or without backticks.
func ParseName(text string) (Name, bool) {
	s := sqltext.Tokenize(text, sqltext.Mode{})
	n, ok := readName(s, 0)
	return n, ok && n.To == len(s)
}
