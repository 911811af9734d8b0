package statement

import "github.com/phxsql/phxsql/internal/sql/sqltext"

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
