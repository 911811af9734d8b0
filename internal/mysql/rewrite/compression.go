package rewrite

import (
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// WithoutColumnCompression returns a CREATE TABLE or ALTER TABLE statement without the column
// attribute COLUMN_FORMAT COMPRESSED [WITH COMPRESSION_DICTIONARY name] of Percona Server, which
// MySQL rejects. The attribute changes only how InnoDB stores a value ("Compressed columns with
// dictionaries" in Percona's manual). Any other statement is returned unchanged.
func WithoutColumnCompression(text string, mode sqltext.Mode) string {
	s := sqltext.Tokenize(text, mode)
	d := ddl.Parse(s)
	if !d.Is(ddl.Create, ddl.Table) && !d.Is(ddl.Alter, ddl.Table) {
		return text
	}
	e := sqltext.Editor{Text: text}
	for i := d.Next; i < len(s) && !s.Match(i, "select"); i++ {
		// In "CHANGE column_format compressed TEXT", the two words are the names of columns.
		if !s.Match(i, "column_format", "compressed") || s.Is(i-1, "change", "column") {
			continue
		}
		end := i + 2
		if name := s.Skip(end, "with", "compression_dictionary"); name > end && name < len(s) {
			end = name + 1
		}
		e.Remove(s[i:end])
	}
	return e.String()
}

// definesCompressionDictionary reports whether a statement creates or drops a dictionary for
// compressed columns.
func definesCompressionDictionary(s sqltext.Tokens) bool {
	return s.Is(0, "create", "drop") && s.Is(1, "compression_dictionary")
}
