package table

import (
	"bytes"
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Row holds one value for each column of a table, except virtual generated columns (see
// Definition.Stored). A nil value is NULL. A Row may have extra values at its end, as from
// Definition.Read; this package ignores them. Cluster members exchange rows during a repair, so the
// encoding must stay compatible between releases.
type Row [][]byte

// Clone returns a copy that shares no memory with the row.
func (r Row) Clone() Row {
	clone := make(Row, len(r))
	for i, v := range r {
		clone[i] = bytes.Clone(v)
	}
	return clone
}

// Size estimates the bytes that the row adds to a statement, before hexadecimal encoding.
func (r Row) Size() int {
	size := 0
	for _, v := range r {
		size += 8 + len(v)
	}
	return size
}

// PrimaryKey is the index name that MySQL gives to every primary key.
const PrimaryKey = "PRIMARY"

// Filter selects rows. The zero value selects all.
type Filter struct {
	Where string
	Args  []any
	// Index is the only index to use, such as PrimaryKey. If it is empty, the server chooses.
	Index string

	tail string // the ORDER BY and LIMIT clauses, if any
}

// Select returns a query that evaluates a list of expressions for the rows that f selects.
func (d Definition) Select(list string, f Filter) string {
	query := "SELECT " + rangeHint(d.Name) + list + " FROM " + d.Name.Quoted()
	if f.Index != "" {
		query += " FORCE INDEX (" + sqltext.Name(f.Index) + ")"
	}
	return query + " WHERE " + cmp.Or(f.Where, "TRUE") + f.tail
}

// rangeHint returns an optimizer hint that forces an index range scan whenever the condition allows
// a range scan. FORCE INDEX is not enough if the statistics say that the table is nearly empty: the
// server would then scan a covering index from its beginning. MySQL 5.7 ignores the hint.
func rangeHint(n Name) string {
	if strings.Contains(n.Name, "*/") { // this name would end the hint's comment early
		return ""
	}
	return "/*+ INDEX_MERGE(" + sqltext.Name(n.Name) + ") */ "
}

// selected returns the expression that yields the column's value as a binary string.
func (c Column) selected() string {
	name := sqltext.Name(c.Name)
	switch c.class() {
	case classBlob, classOpaque:
		return name
	case classEnum, classBit:
		name = "CAST(" + name + " AS UNSIGNED)"
	case classFloat:
		name = c.exactFloat(name)
	case classString:
		if c.copiedAsText() {
			name = "CAST(" + name + " AS CHAR)"
		}
	}
	return "CAST(" + name + " AS BINARY)"
}

// Read calls f for each selected row. Each row holds the column values, followed by the values of
// the extra expressions. The row is valid only until f returns.
func (d Definition) Read(ctx context.Context, s Session, filter Filter, f func(Row) error, extra ...string) error {
	var values, types []string
	var documents []int
	for i, c := range d.Stored() {
		values = append(values, c.selected())
		if c.class() == classJSON {
			documents, types = append(documents, i), append(types, d.jsonTypes(c))
		}
	}
	list := slices.Concat(values, extra, types)
	raw, into := make([]sql.RawBytes, len(list)), make([]any, len(list))
	for i := range raw {
		into[i] = &raw[i]
	}
	row := make(Row, len(list)-len(types))
	return Each(ctx, s, d.Select(strings.Join(list, ", "), filter), filter.Args, func(rows *sql.Rows) error {
		if err := rows.Scan(into...); err != nil {
			return fmt.Errorf("read a row of %v: %w", d.Name, err)
		}
		for i := range row {
			row[i] = raw[i]
		}
		for n, i := range documents {
			if row[i] != nil {
				row[i] = slices.Concat(row[i], typesSeparator, []byte(raw[len(row)+n]))
			}
		}
		return f(row)
	})
}

// Text removes the type codes from a JSON value of a Row. It returns other values unchanged.
func (c Column) Text(value []byte) []byte {
	if c.class() == classJSON {
		value, _, _ = bytes.Cut(value, typesSeparator)
	}
	return value
}

// Equal reports whether two values of the column are identical, even if servers of different
// versions have printed them.
func (c Column) Equal(a, b []byte) bool {
	if bytes.Equal(a, b) {
		return (a == nil) == (b == nil)
	}
	x, y := statement{canonical: true}, statement{canonical: true}
	return x.value(c, a) == nil && y.value(c, b) == nil && bytes.Equal(x.text, y.text)
}
