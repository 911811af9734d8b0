package table

import (
	"slices"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// zoneFunctions are the SQL functions whose results depend on the time zone.
var zoneFunctions = []string{"from_unixtime", "unix_timestamp", "convert_tz"}

// ZoneDependence finds time zone dependencies in the output of SHOW CREATE TABLE. It returns the
// lowercase names of the generated columns that convert between a TIMESTAMP and local time. The
// second result is true if any generated column, functional index or CHECK constraint makes such a
// conversion.
func ZoneDependence(definition string) (columns []string, depends bool) {
	return dependence(definition, zoneFunctions...)
}

// VariableColumns returns the generated columns that may depend on the time zone (see
// ZoneDependence) or on one of the PinnedVariables. To be safe, it includes every column that
// formats a date. Whether such a column depends on a variable is decided by the format string,
// which need not be a literal.
func VariableColumns(definition string) []string {
	operations := zoneFunctions
	for _, v := range PinnedVariables {
		operations = slices.Concat(operations, v.operations, v.formatters)
	}
	columns, _ := dependence(definition, operations...)
	return columns
}

// dependence implements ZoneDependence and VariableColumns. It finds the expressions that use a
// TIMESTAMP column or one of the given operations.
func dependence(definition string, operations ...string) (columns []string, depends bool) {
	t := sqltext.Tokenize(definition, sqltext.Mode{})
	clauses := t.From(t.Find(0, "(") + 1).Split(",")
	var inputs []string
	for _, c := range clauses {
		if c.At(0).Kind == sqltext.Quoted && c.Is(1, "timestamp") {
			inputs = append(inputs, c[0].Lower())
		}
	}
	converts := func(expression sqltext.Tokens) bool {
		return slices.ContainsFunc(expression, func(k sqltext.Token) bool {
			return k.Is(operations...) || (k.Kind == sqltext.Quoted && slices.Contains(inputs, k.Lower()))
		})
	}
	for _, c := range clauses {
		switch open := c.Find(0, "("); {
		case c.Find(0, "generated") >= 0 && converts(c): // one pass is enough: a generated column can refer only to earlier generated columns
			columns, inputs = append(columns, c[0].Lower()), append(inputs, c[0].Lower())
		case c.Find(0, "check") >= 0:
			depends = depends || converts(c)
		case c.Find(0, "key") >= 0 && open >= 0:
			depends = depends || slices.ContainsFunc(c.From(open+1).Split(","), func(part sqltext.Tokens) bool { return part.Is(0, "(") && converts(part) })
		}
	}
	return columns, depends || len(columns) > 0
}
