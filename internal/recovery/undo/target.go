package undo

import (
	"context"
	"crypto/sha256"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// target is a table with changes to revert.
type target struct {
	name table.Name

	// These fields come from the log.
	changes    stack
	layouts    []*layout
	unlogged   parentChange // the changes whose cascades the server did not log
	altered    bool         // later DDL mentions the table
	replacedBy string       // the first later statement that dropped, truncated or renamed the table

	// These fields come from the server. Column indexes refer to the current definition.
	definition table.Definition
	planner    *table.Planner
	columns    []table.Storage
	encoding   *rowevent.Table
	charsets   rowevent.Charsets
	key        []int  // columns of a unique NOT NULL key; nil if there is no such key
	keyName    string // the name of that key
	searched   []bool // true for each column that belongs to target.key or to a foreign key
	references []*reference
	// identity lists the columns that identify a row: the key, or else all stored and logged columns.
	identity      []int
	identityNames []string

	// laterCopies counts the rows that later transactions have written and that equal a selected row,
	// by row.hash. The undo must leave them. It is used only if the table has no key.
	laterCopies map[uint64]int

	// incomplete is set if the table has no key, and lacks a row that the undo expects.
	incomplete bool
}

// describe reads the table's current definition from the server, and maps the columns of the logged
// rows to the current columns.
func (t *target) describe(ctx context.Context, s table.Session) (err error) {
	if t.definition, err = table.Describe(ctx, s, t.name); err != nil {
		return err
	}
	if t.columns, err = t.definition.Storage(ctx, s); err != nil {
		return err
	}
	t.encoding = &rowevent.Table{Schema: t.name.Schema, Name: t.name.Name, Named: true, Columns: make([]rowevent.Column, len(t.columns))}
	for i, c := range t.columns {
		members, err := t.members(ctx, s, c.Column)
		if err != nil {
			return err
		}
		if t.encoding.Columns[i], err = rowevent.NewColumn(c, members); err != nil {
			return needsRestore("rows of %v cannot be written: %w", t.name, err)
		}
	}
	t.planner = table.NewPlanner(t.definition)
	keys, err := table.Loader(ctx, s).UniqueKeys(t.name)
	t.resolve(keys)
	return err
}

// resolve maps the logged columns to the current ones, and chooses one of the table's unique keys.
func (t *target) resolve(keys []schema.Index) {
	for _, l := range t.layouts {
		l.match(t)
	}
	t.searched = make([]bool, len(t.columns))
	t.chooseKey(keys)
	t.identity = t.key
	if t.key == nil {
		t.identity, t.laterCopies = t.stored(t.isLogged), map[uint64]int{}
	}
	for _, i := range t.identity {
		t.identityNames = append(t.identityNames, t.columns[i].Name)
	}
}

// members returns the permitted values of an ENUM or SET column. It normally takes them from the
// logged table definition. If later DDL may have changed the values, it reads them from the server.
func (t *target) members(ctx context.Context, s table.Session, c table.Column) ([]string, error) {
	if c.DataType != "enum" && c.DataType != "set" {
		return nil, nil
	}
	for _, logged := range t.layouts[0].logged.Columns {
		if !t.altered && logged.Name == c.Name {
			return logged.Members(), nil
		}
	}
	return t.definition.Members(ctx, s, c)
}

// index returns the position of a column, or -1.
func (t *target) index(name string) int {
	return slices.IndexFunc(t.columns, func(c table.Storage) bool { return strings.EqualFold(c.Name, name) })
}

// isLogged reports whether every logged change of the table has a value for column i.
func (t *target) isLogged(i int) bool {
	return !slices.ContainsFunc(t.layouts, func(l *layout) bool { return !slices.Contains(l.position, i) })
}

// chooseKey selects the key by which the undo finds rows: the first visible unique key whose
// columns are NOT NULL and present in all logged changes.
func (t *target) chooseKey(keys []schema.Index) {
	unusable := func(i int) bool { return i < 0 || t.columns[i].Nullable || !t.isLogged(i) }
	for _, key := range keys {
		var columns []int
		for _, part := range key.Parts {
			columns = append(columns, t.index(part.Column))
		}
		if !key.Visible || slices.ContainsFunc(columns, unusable) {
			continue
		}
		t.key, t.keyName = columns, key.Name
		for _, i := range columns {
			t.searched[i] = true
		}
		return
	}
}

// row holds the values of a table row as strings that can be compared for equality. The string is
// "" if the value is not known. For columns of the unique key or of a foreign key, the string is
// always an SQL literal.
type row []string

func (r row) pick(columns []int) []string {
	values := make([]string, len(columns))
	for n, i := range columns {
		values[n] = r[i]
	}
	return values
}

// comparable converts a value of column i, as read from the server, to a string that can be
// compared for equality; see the type row. The string is an SQL literal, or a digest for a long
// value.
func (t *target) comparable(i int, value []byte) string {
	c := &t.columns[i]
	switch {
	case c.DataType == "json": // normalize JSON values, because equal documents can be printed with different lengths
		value = []byte(c.Literal(value))
	case t.searched[i] || len(value) < 256:
		return c.Literal(value)
	}
	digest := sha256.Sum256(value)
	return string(digest[:])
}

// rowOf converts the given columns of a row image to their comparable form.
func (t *target) rowOf(image rowevent.Image, columns []int) row {
	if image == nil {
		return nil
	}
	r := make(row, len(image))
	for _, i := range columns {
		if state := image[i].State; state == rowevent.Present || state == rowevent.Null {
			r[i] = t.comparable(i, t.encoding.Columns[i].RowValue(image[i]))
		}
	}
	return r
}

// stored returns the indexes of the nonvirtual columns for which the given function returns true.
func (t *target) stored(wanted func(i int) bool) []int {
	var columns []int
	for i := range t.columns {
		if !t.columns[i].Virtual && wanted(i) {
			columns = append(columns, i)
		}
	}
	return columns
}

// read calls f with the given stored columns of each selected row.
func (t *target) read(ctx context.Context, s table.Session, columns []int, filter table.Filter, f func(row)) error {
	d := t.definition
	d.Columns = nil
	for _, i := range columns {
		d.Columns = append(d.Columns, t.columns[i].Column)
	}
	return d.Read(ctx, s, filter, func(values table.Row) error {
		r := make(row, len(t.columns))
		for n, i := range columns {
			r[i] = t.comparable(i, values[n])
		}
		f(r)
		return nil
	})
}

// equals returns an SQL condition that tests a column for a value.
//
// A power of ten, such as 1e+09, needs a workaround for FLOAT(M,D) columns. The server can store
// the maximum of such a type rounded up to a power of ten. An index lookup for the stored value
// then fails, because that value is out of the type's range. The condition therefore searches a
// narrow range around the value, and then compares the column as a DOUBLE.
func equals(column, literal string) string {
	if !strings.Contains(literal, "e+") {
		return column + "=" + literal
	}
	v, err := strconv.ParseFloat(literal, 64)
	if digits := math.Log10(math.Abs(v)); err != nil || v == 0 || math.Abs(digits-math.Round(digits)) > 1e-7 {
		return column + "=" + literal
	}
	margin := math.Abs(v) / 1e5
	return fmt.Sprintf("%[1]s BETWEEN %[2]e AND %[3]e AND CAST(%[1]s AS DOUBLE)=%[4]s", column, v-margin, v+margin, literal)
}

// matching returns an SQL condition that is true if the columns equal one of the tuples. A tuple is
// a comma-separated list of literals. The literals themselves contain no commas.
func matching(columns, tuples []string) string {
	var b strings.Builder
	for n, tuple := range tuples {
		if n > 0 {
			b.WriteString(" OR ")
		}
		for i, value := range strings.Split(tuple, ",") {
			if i > 0 {
				b.WriteString(" AND ")
			}
			b.WriteString(equals(sqltext.Name(columns[i]), value))
		}
	}
	return b.String()
}
