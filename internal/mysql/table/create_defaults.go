package table

import (
	"context"
	"database/sql"
	"fmt"
	"strconv"
	"strings"
	"unicode"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// MayBeInexact reports whether the given output of SHOW CREATE TABLE might misrepresent the table.
// If so, the exact statement from CreateStatement can differ from that output.
func MayBeInexact(create string) bool {
	return mayBeConverted(create) || strings.Contains(create, "` float")
}

// mayBeConverted reports whether the server's conversion to utf8mb3 might have changed a text.
func mayBeConverted(text string) bool {
	return strings.ContainsFunc(text, func(r rune) bool { return r == '?' || r > unicode.MaxASCII })
}

// withExactDefault corrects a column's literal default in the output of SHOW CREATE TABLE, which
// can be inexact in two ways. The default of a FLOAT is printed with only six digits. Also, before
// MySQL 8.0.29, characters outside utf8mb3 are replaced or printed as raw bytes.
func (d Definition) withExactDefault(ctx context.Context, s Session, create string, c Column) (string, error) {
	clause := c.Clause(create)
	tokens := sqltext.Tokenize(clause, sqltext.Mode{})
	i := tokens.Find(1, "default") + 1
	shown := tokens.At(i)
	isText := c.class() == classString || c.class() == classEnum
	if i == 0 || shown.Kind != sqltext.String || (c.DataType != "float" && !(isText && mayBeConverted(shown.Text))) {
		return create, nil
	}
	stored, err := d.storedDefault(ctx, s, c)
	if err != nil {
		return "", fmt.Errorf("read the default of column %s of %v: %w", sqltext.Name(c.Name), d.Name, err)
	}
	exact := fmt.Sprintf("x'%x'", stored)
	if !isText {
		exact = sqltext.Text(stored)
	}
	if (isText && stored == shown.Value() && strings.HasPrefix(c.Collation, "utf8")) || (!isText && sameFloat(stored, shown.Value())) {
		return create, nil
	}
	return strings.Replace(create, clauseStart+clause, clauseStart+clause[:shown.From]+exact+clause[shown.To():], 1), nil
}

func sameFloat(a, b string) bool {
	x, errX := strconv.ParseFloat(a, 32)
	y, errY := strconv.ParseFloat(b, 32)
	return errX == nil && errY == nil && x == y
}

// DefaultQuery returns a query for an expression on the default value of a column. It needs only the SELECT privilege.
// Both names must be quoted.
//
// The SQL function DEFAULT() needs a row, but the table may be empty. The query therefore produces
// a row of NULLs with an outer join. Applied directly to that row, DEFAULT() would return NULL, so
// the query first copies the row into a derived table.
func DefaultQuery(expression, column, table string) string {
	return "SELECT CAST(" + expression + " AS BINARY) FROM (SELECT t." + column + " FROM (SELECT 1) one LEFT JOIN " + table +
		" t ON FALSE LIMIT 1) copied LIMIT 1"
}

// storedDefault returns the exact default value of a column.
func (d Definition) storedDefault(ctx context.Context, s Session, c Column) (string, error) {
	name := sqltext.Name(c.Name)
	value := "DEFAULT(" + name + ")"
	if c.class() == classFloat {
		value = c.exactFloat(value)
	}
	var stored sql.NullString
	err := Each(ctx, s, DefaultQuery(value, name, d.Name.Quoted()), nil, func(rows *sql.Rows) error { return rows.Scan(&stored) })
	if err == nil && !stored.Valid {
		err = ErrInexact
	}
	return stored.String, err
}
