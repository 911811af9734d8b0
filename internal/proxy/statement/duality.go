package statement

import (
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// An UPDATE of a JSON duality view replaces a document. It can therefore insert, update and delete
// rows in each table of the view, unlike an UPDATE of another view.

// withoutDualityTags removes clauses such as WITH (INSERT, UPDATE) from a view's definition. They
// only permit changes, but their keywords would make a query of the view look like a write. The
// second result is true for a JSON duality view.
func withoutDualityTags(definition string, mode sqltext.Mode) (_ string, duality bool) {
	t, e := sqltext.Tokenize(definition, mode), sqltext.Editor{Text: definition}
	for i := range t {
		if !t.Match(i, "json_duality_object", "(") {
			continue
		}
		duality = true
		if t.Is(i+2, "with") {
			e.Replace(t[i+2:t.SkipAny(i+3, "(", ")", ",", "no", "insert", "update", "delete")], " ")
		}
	}
	return e.String(), duality
}

// dualityTables returns the tables of a JSON duality view, all of which a write through it can
// change.
func dualityTables(definition *syntax.Statement) (tables []Table) {
	for t := range definition.AllTables(syntax.Reads) {
		tables = append(tables, Table{t.Schema, t.Name.Name})
	}
	return tables
}
