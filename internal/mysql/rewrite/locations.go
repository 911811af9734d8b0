package rewrite

import (
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// WithoutLocations returns a CREATE TABLE or ALTER TABLE statement without the options that refer
// to tablespaces, directories and connections of another server. It returns any other statement
// unchanged.
func WithoutLocations(text string, mode sqltext.Mode) string {
	s := sqltext.Tokenize(text, mode)
	d := ddl.Parse(s)
	if !d.Is(ddl.Create, ddl.Table) && !d.Is(ddl.Alter, ddl.Table) {
		return text
	}
	e := sqltext.Editor{Text: text}
	s = s.From(d.Next)
	inOptions := false // other clauses can contain a column that is named like an option
	for i := 0; i < len(s); i = max(i+1, s.SkipParentheses(i)) {
		if i == 0 || s.Is(i-1, ",") {
			inOptions = s.Is(i, "(", "default") || s.Is(i, mysqlOptions...)
		}
		switch end := locationEnd(s, i); {
		case s.Match(i, "(", "partition"):
			removePartitionLocations(&e, s[i:s.SkipParentheses(i)])
		case !inOptions || end == i:
		case s.Is(i-1, ",") || s.Is(end, ","): // a comma needs an option on each side
			e.Replace(s[i:end], "TABLESPACE innodb_file_per_table")
			i = end - 1
		default:
			e.Remove(s[i:end])
			i = end - 1
		}
	}
	return e.String()
}

// removePartitionLocations removes the location options from a list of partition definitions.
func removePartitionLocations(e *sqltext.Editor, s sqltext.Tokens) {
	for i := 0; i < len(s); i++ {
		if end := locationEnd(s, i); end > i && !s.Is(i-1, "partition", "subpartition") {
			e.Remove(s[i:end])
			i = end - 1
		}
	}
}

// locationEnd returns the index after the location option that begins at i, or i if none does.
func locationEnd(s sqltext.Tokens, i int) int {
	key := max(s.Skip(i, "data", "directory"), s.Skip(i, "index", "directory"), s.Skip(i, "connection"), s.Skip(i, "tablespace"))
	switch value := s.Skip(key, "="); {
	case key == i:
	case s.Is(i, "tablespace") && s.At(value).IsName():
		return max(s.Skip(value+1, "storage", "disk"), s.Skip(value+1, "storage", "memory"))
	case s.At(value).Kind == sqltext.String:
		return value + 1
	}
	return i
}
