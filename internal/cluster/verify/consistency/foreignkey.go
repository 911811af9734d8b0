package consistency

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// foreignKey describes a foreign key constraint.
type foreignKey struct {
	name, onDelete      string
	child, parent       table.Name
	columns, referenced []string
}

// listForeignKeys returns the foreign keys of the tables in a schema, or in all schemas if the name
// is empty.
func listForeignKeys(ctx context.Context, s Session, schema string) ([]foreignKey, error) {
	rows, err := table.Strings(ctx, s, `SELECT c.table_schema, c.table_name, c.constraint_name, r.delete_rule,
			c.referenced_table_schema, c.referenced_table_name, c.column_name, c.referenced_column_name
		FROM information_schema.key_column_usage c JOIN information_schema.referential_constraints r
			ON r.constraint_schema = c.constraint_schema AND r.table_name = c.table_name AND r.constraint_name = c.constraint_name
		WHERE c.referenced_table_name IS NOT NULL AND (? = '' OR c.table_schema = ?)
		ORDER BY c.table_schema, c.table_name, c.constraint_name, c.ordinal_position`, schema, schema)
	if err != nil {
		return nil, fmt.Errorf("list foreign keys: %w", err)
	}
	var keys []foreignKey
	for _, r := range rows {
		k := foreignKey{child: table.Name{Schema: r[0], Name: r[1]}, name: r[2], onDelete: r[3], parent: table.Name{Schema: r[4], Name: r[5]}}
		if n := len(keys); n == 0 || keys[n-1].child != k.child || keys[n-1].name != k.name {
			keys = append(keys, k)
		}
		last := &keys[len(keys)-1]
		last.columns = append(last.columns, r[6])
		last.referenced = append(last.referenced, r[7])
	}
	return keys, nil
}

// orphanTest holds SQL expressions on a row of a foreign key's child table.
type orphanTest struct {
	condition string // true if the row has no parent
	values    string // the row's foreign key as text
}

// orphanTest builds the expressions for the current definitions of the two tables. A row in which
// any column of the key is NULL needs no parent. If the parent table is missing, all other rows are
// orphans.
func (k foreignKey) orphanTest(ctx context.Context, s Session, child table.Definition) (orphanTest, error) {
	alias := "parent"
	if strings.EqualFold(k.child.Name, alias) { // the alias would hide the child table
		alias = "referenced"
	}
	var terms, matches, values []string
	for i, name := range k.columns {
		at := slices.IndexFunc(child.Columns, func(c table.Column) bool { return strings.EqualFold(c.Name, name) })
		if at < 0 {
			return orphanTest{}, errChanged
		}
		own := k.child.Quoted() + "." + sqltext.Name(name)
		referenced := alias + "." + sqltext.Name(k.referenced[i])
		terms = append(terms, own+" IS NOT NULL")
		values = append(values, valueAsText(child.Columns[at], own))
		if dataType := child.Columns[at].DataType; dataType == "enum" || dataType == "set" {
			matches = append(matches, referenced+" + 0 = "+own+" + 0") // InnoDB compares the numbers of the members
		} else {
			matches = append(matches, referenced+" = "+own)
		}
	}
	switch _, err := table.Describe(ctx, s, k.parent); {
	case err == nil:
		// With NOT EXISTS, the server could read the whole parent table for each chunk.
		terms = append(terms, fmt.Sprintf("(SELECT 1 FROM %s %s WHERE %s LIMIT 1) IS NULL", k.parent.Quoted(), alias, strings.Join(matches, " AND ")))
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
