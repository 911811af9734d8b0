package rewrite

import (
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/sqltext"
)

// When ALTER TABLE fills an AUTO_INCREMENT column, each server numbers the rows in the order in which
// it reads them. If members disagree, later row events change the wrong rows. The order is the same if
// the statement copies the table, because an in-place rebuild reads with several threads, and if the
// table has a clustered key or its rows have been reinserted in the master's order; see package inputs.

// numbering makes an ALTER TABLE that adds an AUTO_INCREMENT column copy the table. The tokens follow
// the table name.
func (r *rewriter) numbering(s sqltext.Tokens) {
	clauses := s.Split(",")
	if !slices.ContainsFunc(clauses, func(c sqltext.Tokens) bool { return c.Is(0, "add") && hasAutoIncrement(c) }) {
		return
	}
	specified := false
	for _, c := range clauses {
		if value := c.Skip(1, "="); c.Is(0, "algorithm") {
			if specified = true; c.Is(value, "inplace", "default") {
				r.replace(c[value:value+1], "COPY", ruleNumbering)
			}
		}
	}
	if !specified {
		r.editor.ReplaceRange(s[0].From, s[0].From, "ALGORITHM=COPY, ")
		r.warn(ruleNumbering)
	}
}

// hasAutoIncrement reports whether a clause of ALTER TABLE defines an AUTO_INCREMENT column.
func hasAutoIncrement(c sqltext.Tokens) bool {
	if !c.Is(0, "add", "modify", "change") {
		return false
	}
	list := c.Skip(1, "column")
	definitions := []sqltext.Tokens{c.From(list)}
	if c.Is(list, "(") {
		definitions = c.From(list + 1).Split(",")
	} else if c.Is(0, "change") {
		definitions[0] = c.From(list + 1)
	}
	return slices.ContainsFunc(definitions, func(d sqltext.Tokens) bool { // the name, the type, and attributes
		at := d.Find(2, "auto_increment", "serial")
		isAttribute := at >= 0 && !d.Is(at-1, "after") && (d.Is(at, "auto_increment") || d.Is(at+1, "default"))
		return !d.Is(0, "index", "key", "unique", "primary", "foreign", "constraint", "fulltext", "spatial", "check", "partition") &&
			(d.Is(1, "serial") || isAttribute)
	})
}

// alterTable returns the name, as written, and the remaining tokens of an ALTER TABLE statement.
func alterTable(text string, mode sqltext.Mode) (name string, rest sqltext.Tokens) {
	if !sqltext.Head(text, mode, 2).Match(0, "alter", "table") {
		return "", nil
	}
	s := sqltext.Head(text, mode, maxTokens)
	_, _, next := s.QualifiedName(2)
	for _, t := range s[2:next] {
		name += t.Text
	}
	return name, s.From(next)
}

// Numbering describes an ALTER TABLE that defines an AUTO_INCREMENT column.
type Numbering struct {
	Schema, Table string // in the statement's character set; the schema can be empty
	Adds          bool   // the column is new
	Column        string // otherwise, its current name
	Copies        bool   // the statement specifies ALGORITHM=COPY
	Primary       bool   // it may change the primary key
}

// NumberingOf parses an ALTER TABLE that defines an AUTO_INCREMENT column. It reports false for any
// other statement.
func NumberingOf(text string, mode sqltext.Mode) (n Numbering, ok bool) {
	name, rest := alterTable(text, mode)
	n.Schema, n.Table, _ = sqltext.Tokenize(name, mode).QualifiedName(0)
	for _, c := range rest.Split(",") {
		n.Copies = n.Copies || c.Is(0, "algorithm") && c.Is(c.Skip(1, "="), "copy")
		n.Primary = n.Primary || slices.ContainsFunc(c, func(t sqltext.Token) bool { return t.Is("primary", "key", "drop") })
		if hasAutoIncrement(c) {
			ok, n.Adds, n.Column = true, c.Is(0, "add"), c.At(c.Skip(1, "column")).Value()
		}
	}
	return n, ok
}

// Prepared is like Session.Rewrite for the text of COM_STMT_PREPARE. Only the AUTO_INCREMENT
// numbering rule applies.
func Prepared(text string, mode sqltext.Mode) (rewritten string, warnings []string) {
	name, rest := alterTable(text, mode)
	if name == "" {
		return text, nil
	}
	r := newRewriter(text, Context{Mode: mode}, Session{})
	r.numbering(rest)
	return r.editor.String(), r.warnings
}
