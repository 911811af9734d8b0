package statement

import (
	"slices"

	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// PlainInsert describes an INSERT that either inserts all of its rows or fails.
type PlainInsert struct {
	Table   sqltext.Tokens
	columns []string           // nil if the statement has no list of columns
	rows    [][]sqltext.Tokens // nil if a query supplies the rows
}

// ParsePlainInsert returns nil for any other statement, such as an upsert or INSERT IGNORE.
func ParsePlainInsert(t sqltext.Tokens) *PlainInsert {
	table := t.Skip(1, "into")
	_, _, at := t.QualifiedName(table)
	if !t.Is(0, "insert") || IsUpsert(t) || t.Is(1, "ignore", "delayed", "low_priority", "high_priority") || at >= len(t) || at <= table {
		return nil
	}
	p := &PlainInsert{Table: t[table:at]}
	if t.Is(at, "set") {
		return p.withAssignments(t.From(at + 1))
	}
	for _, column := range listAt(t, at) {
		if len(column) != 1 || !p.addColumn(column[0]) {
			return nil
		}
	}
	if t.Is(at, "(") {
		at = t.SkipParentheses(at)
	}
	if !t.Is(at, "values", "value") {
		return p
	}
	for _, row := range t.From(at + 1).Split(",") {
		if !row.Is(0, "(") || row.SkipParentheses(0) != len(row) {
			return nil
		}
		p.rows = append(p.rows, listAt(row, 0))
	}
	return p
}

// WriteModifiers are the words that can separate the verb of a write from its table.
var WriteModifiers = []string{"low_priority", "high_priority", "delayed", "quick", "ignore", "into", "from"}

// AsPlainInsert parses an INSERT or REPLACE as if it had no modifiers and no conflict handling. It can return nil.
func AsPlainInsert(t sqltext.Tokens) *PlainInsert {
	verb := sqltext.Tokens{{Kind: sqltext.Word, Text: "INSERT"}}
	t = slices.Concat(verb, t.From(t.SkipAny(1, WriteModifiers...)))
	return ParsePlainInsert(WithoutConflictHandling(t))
}

// IsUpsert reports whether a statement has the clause ON DUPLICATE KEY UPDATE.
func IsUpsert(t sqltext.Tokens) bool { return upsertClause(t) < len(t) }

func upsertClause(t sqltext.Tokens) int {
	for i := range t {
		if t.Match(i, "on", "duplicate", "key") {
			return i
		}
	}
	return len(t)
}

// WithoutConflictHandling returns an INSERT without IGNORE, its row alias and ON DUPLICATE KEY UPDATE.
func WithoutConflictHandling(t sqltext.Tokens) sqltext.Tokens {
	t = t[:upsertClause(t)]
	if alias := t.Find(0, "as"); alias >= 0 && t.Find(0, "select") < 0 {
		t = t[:alias]
	}
	if t.Is(1, "ignore") {
		return slices.Concat(t[:1], t[2:])
	}
	return t
}

// Rows returns the number of rows, or 0 if a query supplies them.
func (p *PlainInsert) Rows() int { return len(p.rows) }

// listAt returns the elements of the parenthesized list that begins at the given index, if there is one.
func listAt(t sqltext.Tokens, at int) []sqltext.Tokens {
	if end := min(t.SkipParentheses(at), len(t)); t.Is(at, "(") && end > at+2 {
		return t[at+1 : end-1].Split(",")
	}
	return nil
}

func (p *PlainInsert) addColumn(name sqltext.Token) bool {
	p.columns = append(p.columns, name.Lower())
	return name.IsName() && charset.IsASCII(name.Text)
}

func (p *PlainInsert) withAssignments(list sqltext.Tokens) *PlainInsert {
	var row []sqltext.Tokens
	for _, assignment := range list.Split(",") {
		if !assignment.Is(1, "=") || !p.addColumn(assignment[0]) {
			return nil
		}
		row = append(row, assignment[2:])
	}
	p.rows = append(p.rows, row)
	return p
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
