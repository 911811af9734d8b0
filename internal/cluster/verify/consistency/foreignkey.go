package consistency

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// orphanTest holds SQL expressions on a row of a foreign key's child table.
type orphanTest struct {
	condition string // true if the row has no parent
	values    string // the row's foreign key as text
}

// newOrphanTest builds the expressions for the current definitions of the two tables. A row in
// which any column of the key is NULL needs no parent. If the parent table is missing, all other
// rows are orphans.
func newOrphanTest(ctx context.Context, s Session, k schema.ForeignKey, child table.Definition) (orphanTest, error) {
	alias := "parent"
	if strings.EqualFold(k.Child.Name, alias) { // the alias would hide the child table
		alias = "referenced"
	}
	parent, err := table.Describe(ctx, s, k.Parent)
	hasParent := !errors.Is(err, schema.ErrNotFound)
	if hasParent && err != nil {
		return orphanTest{}, err
	}
	var terms, matches, values []string
	var paddings string
	for i, name := range k.ChildColumns {
		at := slices.IndexFunc(child.Columns, func(c table.Column) bool { return strings.EqualFold(c.Name, name) })
		if at < 0 {
			return orphanTest{}, errChanged
		}
		own := k.Child.Quoted() + "." + sqltext.Name(name)
		referenced := alias + "." + sqltext.Name(k.ParentColumns[i])
		terms = append(terms, own+" IS NOT NULL")
		values = append(values, valueAsText(child.Columns[at], own))
		// Trailing spaces do not count between CHAR and VARCHAR, even in a NO PAD collation.
		switch dataType, other := child.Columns[at].DataType, columnOf(parent, k.ParentColumns[i]); {
		case dataType == "enum", dataType == "set":
			matches = append(matches, referenced+" + 0 = "+own+" + 0") // InnoDB compares the numbers of the members
		case dataType == "varchar" && other.DataType == "char":
			matches = append(matches, referenced+" = RTRIM("+own+")")
		case dataType == "char" && other.DataType == "varchar":
			// Each number of spaces is looked up in turn, because any other condition would scan the parent's index.
			pad := fmt.Sprintf("phxsql_pad%d", i)
			length := strings.TrimPrefix(other.Type, "varchar") // in parentheses
			paddings += fmt.Sprintf("JSON_TABLE(CONCAT('[0', REPEAT(',0', %s), ']'), '$[*]' COLUMNS (n FOR ORDINALITY)) %s STRAIGHT_JOIN ", length, pad)
			matches = append(matches, fmt.Sprintf("%s = RPAD(%s, CHAR_LENGTH(%[2]s) + %s.n - 1, ' ')", referenced, own, pad))
		default:
			matches = append(matches, referenced+" = "+own)
		}
	}
	if hasParent {
		// With NOT EXISTS, the server could read the whole parent table for each chunk.
		from := paddings + k.Parent.Quoted() + " " + alias
		terms = append(terms, fmt.Sprintf("(SELECT 1 FROM %s WHERE %s LIMIT 1) IS NULL", from, strings.Join(matches, " AND ")))
	}
	return orphanTest{condition: strings.Join(terms, " AND "), values: "CONCAT_WS(', ', " + strings.Join(values, ", ") + ")"}, nil
}

func columnOf(d table.Definition, column string) table.Column {
	for _, c := range d.Columns {
		if strings.EqualFold(c.Name, column) {
			return c
		}
	}
	return table.Column{}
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
