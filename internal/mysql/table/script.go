package table

import (
	"bytes"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// AppendInsert appends a human-readable INSERT statement for a row, as one line. The statement is
// valid in a utf8mb4 session that has executed Settings. The values of stored generated columns
// follow in a comment.
func (d Definition) AppendInsert(b []byte, row Row) []byte {
	var values, generated []string
	for i, c := range d.Stored() {
		if c.Generated {
			generated = append(generated, fmt.Sprintf("%q = %s", c.Name, c.readable(row[i])))
		} else {
			values = append(values, c.readable(row[i]))
		}
	}
	b = fmt.Appendf(b, "INSERT INTO %s (%s) VALUES (%s);", d.Name.Quoted(), strings.Join(d.assignable(), ", "), strings.Join(values, ", "))
	if len(generated) > 0 {
		b = append(b, " -- "+strings.Join(generated, ", ")...)
	}
	return append(b, '\n')
}

// readable returns an SQL expression for a value. It uses a quoted string if that represents the
// value exactly.
func (c Column) readable(v []byte) string {
	unprintable := func(r rune) bool { return !unicode.IsPrint(r) }
	if (c.class() == classString || c.class() == classText) && strings.HasPrefix(c.Collation, "utf8") &&
		v != nil && utf8.Valid(v) && !bytes.ContainsFunc(v, unprintable) {
		return sqltext.Text(string(v))
	}
	b := statement{canonical: true}
	if b.value(c, v) != nil {
		return fmt.Sprintf("x'%x'", v)
	}
	return string(b.text)
}
