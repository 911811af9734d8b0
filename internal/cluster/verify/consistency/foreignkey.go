package consistency

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// orphanTest holds SQL expressions on a row of a foreign key's child table.
type orphanTest struct {
	condition string // true if the row has no parent
	values    string // the row's foreign key as text
}

// newOrphanTest builds the expressions for the current definitions of the two tables. A row in
// which any column of the key is NULL needs no parent. If the parent table is missing, all other
// rows are orphans.
func newOrphanTest(ctx context.Context, s Session, k catalog.ForeignKey, child table.Definition) (orphanTest, error) {
	alias := "parent"
	if strings.EqualFold(k.Child.Name, alias) { // the alias would hide the child table
		alias = "referenced"
	}
	var terms, matches, values []string
	for i, name := range k.ChildColumns {
		at := slices.IndexFunc(child.Columns, func(c table.Column) bool { return strings.EqualFold(c.Name, name) })
		if at < 0 {
			return orphanTest{}, errChanged
		}
		own := k.Child.Quoted() + "." + sqltext.Name(name)
		referenced := alias + "." + sqltext.Name(k.ParentColumns[i])
		terms = append(terms, own+" IS NOT NULL")
		values = append(values, valueAsText(child.Columns[at], own))
		if dataType := child.Columns[at].DataType; dataType == "enum" || dataType == "set" {
			matches = append(matches, referenced+" + 0 = "+own+" + 0") // InnoDB compares the numbers of the members
		} else {
			matches = append(matches, referenced+" = "+own)
		}
	}
	switch _, err := table.Describe(ctx, s, k.Parent); {
	case err == nil:
		// With NOT EXISTS, the server could read the whole parent table for each chunk.
		terms = append(terms, fmt.Sprintf("(SELECT 1 FROM %s %s WHERE %s LIMIT 1) IS NULL", k.Parent.Quoted(), alias, strings.Join(matches, " AND ")))
	case !errors.Is(err, table.ErrNotFound):
		return orphanTest{}, err
	}
	return orphanTest{condition: strings.Join(terms, " AND "), values: "CONCAT_WS(', ', " + strings.Join(values, ", ") + ")"}, nil
}

// valueAsText returns an expression that formats a column's value like a literal.
func valueAsText(c table.Column, expression string) string {
	switch c.DataType {
	case "binary", "varbinary", "bit":
		return "CONCAT('0x', HEX(" + expression + "))"
	case "tinyint", "smallint", "mediumint", "int", "bigint", "decimal":
		return "CAST(" + expression + " AS CHAR)"
	}
	return "QUOTE(CAST(" + expression + " AS CHAR))"
}
