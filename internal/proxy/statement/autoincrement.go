package statement

import (
	"slices"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// AutoIncrement describes a table's AUTO_INCREMENT column.
type AutoIncrement struct {
	Name     string // in lowercase; empty if there is no such column
	Position int    // among the visible columns, or -1 for an invisible one
	Unique   bool   // it alone is the primary key or a unique key
}

// AutoIncrementOf reads the output of SHOW CREATE TABLE, which lists the columns before the keys.
func AutoIncrementOf(definition sqltext.Tokens) (a AutoIncrement) {
	if !definition.Is(1, "table", "temporary") {
		return a
	}
	visible := 0
	for _, clause := range listAt(definition, definition.Find(0, "(")) {
		position := -1
		if clause.Find(1, "invisible") < 0 {
			position = visible
			visible++
		}
		switch {
		case clause.Is(0, "primary", "unique"):
			parts := listAt(clause, clause.Find(0, "("))
			a.Unique = a.Unique || (len(parts) == 1 && parts[0].At(0).Lower() == a.Name)
		case clause.Find(1, "auto_increment") >= 0:
			a.Name, a.Position = clause.At(0).Lower(), position
		}
	}
	return a
}

// ConflictsInOneKey reports whether a row of an INSERT can be the duplicate of at most one existing row, given the output of
// SHOW CREATE TABLE. A generated AUTO_INCREMENT value is never a duplicate. The statement can be nil if its form is not known.
func ConflictsInOneKey(definition sqltext.Tokens, insert *PlainInsert) bool {
	keys := 0
	for _, clause := range listAt(definition, definition.Find(0, "(")) {
		if !clause.Is(0, "primary", "unique") {
			continue
		}
		if findKeyword(clause, "array") >= 0 { // a row has several values in such a key
			return false
		}
		keys++
	}
	if column := AutoIncrementOf(definition); column.Unique && insert != nil && insert.Generates(column) {
		keys--
	}
	return keys == 1
}

// SelectsOneRow reports whether at most one row can satisfy the conditions, given the output of
// SHOW CREATE TABLE. They must fix all columns of a unique key that has no prefix and no
// expression.
func SelectsOneRow(definition sqltext.Tokens, where []Condition) bool {
	clauses := listAt(definition, definition.Find(0, "("))
	isFixed := func(part sqltext.Tokens) bool {
		name := part.At(0).Lower()
		column := slices.IndexFunc(clauses, func(c sqltext.Tokens) bool { return c.At(0).Lower() == name })
		return column >= 0 && part[0].IsName() && part.SkipAny(1, "desc") == len(part) && slices.ContainsFunc(where, func(c Condition) bool {
			return c.Column == name && len(c.Values) == 1 && comparesAsKey(clauses[column].At(1), c.Values[0])
		})
	}
	return slices.ContainsFunc(clauses, func(clause sqltext.Tokens) bool {
		parts := listAt(clause, clause.Find(0, "("))
		return clause.Is(0, "primary", "unique") && parts != nil && !slices.ContainsFunc(parts, func(p sqltext.Tokens) bool { return !isFixed(p) })
	})
}

// comparesAsKey reports whether the server compares a column of the given type with a constant as
// an index compares two values. It converts a string and a number to DOUBLE, so that '1' and '01'
// both equal 1, and long integers lose their last digits.
func comparesAsKey(dataType sqltext.Token, c Constant) bool {
	const exactDigits = 15
	if dataType.Is("tinyint", "smallint", "mediumint", "int", "bigint") {
		return c.IsInteger() && (!c.IsString || len(c.Text) <= exactDigits)
	}
	return c.IsString && dataType.Is("char", "varchar", "binary", "varbinary")
}
