package rewrite

import (
	"slices"

	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// When ALTER TABLE adds an AUTO_INCREMENT column, each server numbers the existing rows in the
// order in which it reads them. If members number them differently, later row events change the
// wrong rows. To get the same order on all members, the statement must use ALGORITHM=COPY, because
// an in-place rebuild reads with several threads.
//
// ALGORITHM=COPY is enough if the table has a primary key, or a unique key that serves as InnoDB's
// clustered index. For other tables, followers must first delete the rows and insert them again in
// the master's order; see package determinism.

// numbering forces ALGORITHM=COPY on an ALTER TABLE that adds an AUTO_INCREMENT column. Its
// argument is the tokens after the table name.
func (r *rewriter) numbering(s sqltext.Tokens) {
	clauses := ddl.Clauses(s)
	if !slices.ContainsFunc(clauses, func(c ddl.Clause) bool { return c.Op == ddl.AddColumn && hasAutoIncrement(c) }) {
		return
	}
	specified := false
	for _, c := range clauses {
		value := c.Tokens.Skip(1, "=")
		if c.Op == ddl.Algorithm {
			specified = true
			if c.Tokens.Is(value, "inplace", "default") {
				r.replace(c.Tokens[value:value+1], "COPY", ruleNumbering)
			}
		}
	}
	if !specified {
		r.editor.ReplaceRange(s[0].From, s[0].From, "ALGORITHM=COPY, ")
		r.warn(ruleNumbering)
	}
}

// hasAutoIncrement reports whether a clause of ALTER TABLE defines an AUTO_INCREMENT column.
func hasAutoIncrement(c ddl.Clause) bool {
	d := c.Definition // the column's name, type and attributes
	at := d.Find(2, "auto_increment", "serial")
	isAttribute := at >= 0 && !d.Is(at-1, "after") && (d.Is(at, "auto_increment") || d.Is(at+1, "default"))
	return (c.Op == ddl.AddColumn || c.Op == ddl.ModifyColumn) && (d.Is(1, "serial") || isAttribute)
}

// alterTable returns the tokens of an ALTER TABLE statement, or nil for any other statement.
func alterTable(text string, mode sqltext.Mode) sqltext.Tokens {
	if !sqltext.Head(text, mode, 2).Match(0, "alter", "table") {
		return nil
	}
	return sqltext.Head(text, mode, maxTokens)
}

// Numbering describes an ALTER TABLE that defines an AUTO_INCREMENT column.
type Numbering struct {
	Schema, Table string // in the statement's character set; the schema can be empty
	Adds          bool   // the column is new
	Column        string // the column's current name, if it is not new
	Copies        bool   // the statement specifies ALGORITHM=COPY
	Primary       bool   // the statement may change the primary key
}

// NumberingOf parses an ALTER TABLE that defines an AUTO_INCREMENT column. It reports false for any
// other statement.
func NumberingOf(text string, mode sqltext.Mode) (n Numbering, ok bool) {
	d := ddl.Parse(alterTable(text, mode))
	n.Schema, n.Table = d.Object().Schema, d.Object().Name
	for _, c := range d.Clauses {
		n.Copies = n.Copies || (c.Op == ddl.Algorithm && c.Name == "copy")
		n.Primary = n.Primary || slices.ContainsFunc(c.Tokens, func(t sqltext.Token) bool { return t.Is("primary", "key", "drop") })
		if hasAutoIncrement(c) {
			ok = true
			n.Adds = c.Op == ddl.AddColumn
			n.Column = c.Name
		}
	}
	return n, ok
}
