package mariadb

import (
	"slices"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// DumpedTable is like Table, for a CREATE TABLE statement of a dump that may also come from MySQL.
// It changes a statement only if that shows syntax of MariaDB. It keeps the engine-defined options,
// so that a request for encryption is not lost. It also keeps system versioning, which MySQL then
// refuses.
func DumpedTable(create string) (string, []Change) {
	s := sqltext.Tokenize(create, sqltext.Mode{})
	elements, _ := tableParts(s)
	if !slices.ContainsFunc(elements, isMariaDBOnly) {
		return create, nil
	}
	t := tableTranslator{keepOptions: true}
	return t.translate(create)
}

// isMariaDBOnly reports whether a column, index or constraint is printed as only MariaDB prints it.
func isMariaDBOnly(s sqltext.Tokens) bool {
	if !isColumn(s) {
		unnamedCheck := s.Is(0, "constraint") && s.Is(2, "check") && generatedName.MatchString(s[1].Value()) && !s.Is(4, "(")
		return unnamedCheck || s.Is(len(s)-1, "ignored")
	}
	if TextType(s[1].Lower()) != "" {
		return true
	}
	i := s.Find(2, "default")
	if i < 0 {
		return false
	}
	switch value := s.At(i + 1); {
	case value.Is("current_timestamp", "now", "localtime", "localtimestamp"):
		return !s.Is(1, "timestamp", "datetime")
	case value.Kind == sqltext.Quoted, value.Kind == sqltext.Word && s.Is(i+2, "("):
		return true
	case value.Is("null", "("):
		return false
	}
	return s.Is(1, blobTypes...) || s.Is(1, longTypes...)
}
