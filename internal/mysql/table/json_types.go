package table

// JSONTypes returns an expression whose value tells the types of all values in a JSON column.
// Together with the column's text, it identifies the document. It needs MySQL 8.0 or later.
func JSONTypes(column string) string { return Definition{}.jsonTypes(Column{Name: column}) }
