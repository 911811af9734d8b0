package statement

import (
	"slices"
	"strconv"

	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// PlainInsert describes an INSERT that either inserts all of its rows or fails.
type PlainInsert struct {
	Table   sqltext.Tokens
	columns []string           // nil if the statement has no list of columns
	rows    [][]sqltext.Tokens // nil if a query supplies the rows
}

// PlainInsertOf returns nil for any other statement, such as an upsert or INSERT IGNORE.
func PlainInsertOf(s *syntax.Statement) *PlainInsert {
	if s.Kind != syntax.Insert || s.Ignore || s.OnDuplicate != nil {
		return nil
	}
	return plainInsertOf(s)
}

// AsPlainInsert parses an INSERT or REPLACE as if it had no modifiers and no conflict handling. It
// can return nil.
func AsPlainInsert(t sqltext.Tokens) *PlainInsert { return plainInsertOf(syntax.Parse(t)) }

func plainInsertOf(s *syntax.Statement) *PlainInsert {
	if s.Unknown || (s.Kind != syntax.Insert && s.Kind != syntax.Replace) {
		return nil
	}
	p := &PlainInsert{Table: s.Tables[0].Tokens}
	columns := elements(s.Columns)
	for _, row := range s.Rows {
		p.rows = append(p.rows, elements(row))
	}
	if s.Assignments != nil {
		p.rows = make([][]sqltext.Tokens, 1)
	}
	for _, a := range s.Assignments {
		columns, p.rows[0] = append(columns, a.Target), append(p.rows[0], a.Value)
	}
	for _, column := range columns {
		if len(column) != 1 || !column[0].IsName() || !charset.IsASCII(column[0].Text) {
			return nil
		}
		p.columns = append(p.columns, column[0].Lower())
	}
	return p
}

// Rows returns the number of rows, or 0 if a query supplies them.
func (p *PlainInsert) Rows() int { return len(p.rows) }

// listAt returns the elements of the parenthesized list that begins at the given index, if there is one.
func listAt(t sqltext.Tokens, at int) []sqltext.Tokens {
	if end := min(t.SkipParentheses(at), len(t)); t.Is(at, "(") && end > at+2 {
		return elements(t[at+1 : end-1])
	}
	return nil
}

func elements(list sqltext.Tokens) []sqltext.Tokens {
	if len(list) == 0 {
		return nil
	}
	return list.Split(",")
}

// Width returns the number of values in the first row, or 0.
func (p *PlainInsert) Width() int {
	if p.rows == nil {
		return 0
	}
	return len(p.rows[0])
}

func (p *PlainInsert) position(column AutoIncrement) int {
	if p.columns != nil {
		return slices.Index(p.columns, column.Name)
	}
	return column.Position
}

// Values returns each row's expression for the column, or nil if a row has none.
func (p *PlainInsert) Values(column AutoIncrement) (values []sqltext.Tokens) {
	position := p.position(column)
	for _, row := range p.rows {
		if position < 0 || position >= len(row) {
			return nil
		}
		values = append(values, row[position])
	}
	return values
}

// Generates reports whether the statement certainly leaves the value of the column to the server in all rows.
func (p *PlainInsert) Generates(column AutoIncrement) bool {
	if column.Name == "" || !charset.IsASCII(column.Name) {
		return false
	}
	position := p.position(column)
	if position < 0 {
		return p.columns != nil || p.rows != nil
	}
	for _, row := range p.rows {
		if len(row) > 0 && (position >= len(row) || len(row[position]) != 1 || !row[position].Is(0, "null", "default")) {
			return false
		}
	}
	return p.rows != nil
}

// GeneratedRows returns the number of rows that leave the value of the column to the server, and
// the highest value that any other row gives. The last result is false unless both are certain.
func (p *PlainInsert) GeneratedRows(column AutoIncrement) (rows int, highest uint64, ok bool) {
	if p.Generates(column) {
		return p.Rows(), 0, p.rows != nil
	}
	values := p.Values(column)
	for _, value := range values {
		n, err := strconv.ParseUint(value.At(0).Text, 10, 64)
		switch {
		case len(value) == 1 && value.Is(0, "null", "default"):
			rows++
		case len(value) != 1 || err != nil || n == 0: // the meaning of 0 depends on sql_mode
			return 0, 0, false
		default:
			highest = max(highest, n)
		}
	}
	return rows, highest, values != nil && charset.IsASCII(column.Name)
}

// UpdateMayUse reports whether the clause ON DUPLICATE KEY UPDATE may read or change a column.
// Libraries write "id = id" to skip a row, which does neither.
func UpdateMayUse(s *syntax.Statement, column string) bool {
	mentions := func(t sqltext.Token) bool { return t.IsName() && t.Lower() == column }
	if alias := s.Tokens.Find(1, "as"); alias >= 0 && s.Tokens.Is(alias+2, "(") { // it renames the columns
		return true
	}
	return slices.ContainsFunc(s.OnDuplicate, func(a syntax.Assignment) bool {
		keeps := len(a.Value) == 1 && mentions(a.Value[0]) && a.Column() == column
		return !keeps && (a.Column() == column || slices.ContainsFunc(a.Value, mentions))
	})
}
