package table

import (
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// LoadFormat encodes rows for LOAD DATA, which is faster than Write but carries only text.
type LoadFormat struct {
	name    Name
	columns []Column
}

// LoadFormat returns the format of the table's rows.
func (d Definition) LoadFormat() LoadFormat { return LoadFormat{d.Name, d.Stored()} }

// Statement returns the statement that loads a client-side file of rows encoded by Append.
func (l LoadFormat) Statement(file string) string {
	var into, set []string
	for i, c := range l.columns {
		name, variable := sqltext.Name(c.Name), "@c"+strconv.Itoa(i)
		switch c.class() {
		case classEnum, classBit:
			into, set = append(into, variable), append(set, name+" = CAST("+variable+" AS UNSIGNED)")
		case classJSON:
			into, set = append(into, variable), append(set, name+" = CONVERT("+variable+" USING utf8mb4)")
		default:
			into = append(into, name)
		}
	}
	query := "LOAD DATA LOCAL INFILE " + sqltext.Text(file) + " INTO TABLE " + l.name.Quoted() + " CHARACTER SET binary (" + strings.Join(into, ", ") + ")"
	if len(set) > 0 {
		query += " SET " + strings.Join(set, ", ")
	}
	return query
}

// Append appends a row to b in the format of LOAD DATA. If that format cannot represent the row
// exactly, Append returns b unchanged and false; the caller must then write the row with a Planner.
func (l LoadFormat) Append(b []byte, row Row) ([]byte, bool) {
	start := len(b)
	for i, c := range l.columns {
		if !c.loadable(row[i]) {
			return b[:start], false
		}
		if i > 0 {
			b = append(b, '\t')
		}
		b = appendField(b, c.Text(row[i]))
	}
	return append(b, '\n'), len(l.columns) > 0
}

func (c Column) loadable(v []byte) bool {
	class := c.class()
	if c.Generated || class == classUnknown || (class == classOpaque && v != nil && len(v) == 0) {
		return false
	}
	if class == classJSON && v != nil {
		root, err := parseDocument(v)
		return err == nil && root.roundTripsAsText()
	}
	return true
}

func appendField(b, v []byte) []byte {
	if v == nil {
		return append(b, `\N`...)
	}
	for _, c := range v {
		switch c {
		case '\t':
			b = append(b, `\t`...)
		case '\n':
			b = append(b, `\n`...)
		case '\\':
			b = append(b, `\\`...)
		default:
			b = append(b, c)
		}
	}
	return b
}
