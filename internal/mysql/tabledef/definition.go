package tabledef

import (
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Kind tells how the changes of a table may be combined with other changes.
type Kind uint8

const (
	// Unbatchable, the zero value, means that each transaction must commit separately. This applies
	// to a table with a FULLTEXT index. InnoDB collects the changes of such an index until the commit,
	// and omits some of them, or even crashes, if a transaction combines certain changes.
	Unbatchable Kind = iota
	// Unmergeable means that transactions may be combined, but statements must stay unchanged. This
	// applies to system tables, some of which cannot be locked together with other tables. It also
	// applies to generated columns and to SPATIAL and functional indexes, whose values can depend on
	// the division into events.
	Unmergeable
	// Plain is any other table.
	Plain
)

// Definition describes one table. It is immutable. All column names are in lowercase.
type Definition struct {
	Kind Kind
	// UniqueKeys lists the unique keys other than the primary key. A key lists only the columns that
	// it indexes in full, and can therefore be empty.
	UniqueKeys [][]string
	// VariableColumns are the generated columns that may depend on a session variable.
	VariableColumns []string
	ForeignKeys     []ForeignKey
}

// ForeignKey is a reference from a child table to its parent.
type ForeignKey struct {
	Parent  table.Name
	Columns []string // the referenced columns of the parent
	// OnDelete and OnUpdate are set if the action changes child rows, as CASCADE and SET NULL do.
	OnDelete, OnUpdate bool
}

// Parse reads the output of SHOW CREATE TABLE, in which all identifiers must be quoted.
func Parse(name table.Name, text string) *Definition {
	d := &Definition{Kind: Plain}
	if name.Schema == "mysql" {
		d.Kind = Unmergeable
	}
	t := sqltext.Tokenize(text, sqltext.Mode{})
	generated := false
	for _, clause := range listAt(t, t.Find(0, "(")) {
		switch {
		case clause.At(0).Kind == sqltext.Quoted:
			generated = generated || clause.Find(0, "generated") >= 0
		case clause.Is(0, "fulltext"):
			d.Kind = Unbatchable
		case clause.Is(0, "primary", "unique", "key"):
			d.addKey(clause)
		case clause.Is(0, "constraint") && clause.Is(2, "foreign"):
			d.ForeignKeys = append(d.ForeignKeys, parseForeignKey(name.Schema, clause))
		case clause.Is(0, "constraint") && clause.Is(2, "check"):
		case clause.Is(0, "spatial"):
			d.Kind = min(d.Kind, Unmergeable)
		default: // a kind of index that this release does not know
			d.Kind = Unbatchable
		}
	}
	if generated {
		d.Kind = min(d.Kind, Unmergeable)
		d.VariableColumns = table.VariableColumns(text)
	}
	return d
}

// listAt returns the elements of the parenthesized list that begins at token i.
func listAt(t sqltext.Tokens, i int) []sqltext.Tokens {
	if i < 0 {
		return []sqltext.Tokens{nil}
	}
	end := max(i+1, t.SkipParentheses(i)-1)
	return t[i+1 : end].Split(",")
}

func (d *Definition) addKey(clause sqltext.Tokens) {
	var columns []string
	for _, part := range listAt(clause, clause.Find(0, "(")) {
		switch {
		case part.Is(0, "("): // an expression
			d.Kind = min(d.Kind, Unmergeable)
		case !part.Is(1, "("): // not a prefix
			columns = append(columns, strings.ToLower(part.At(0).Value()))
		}
	}
	if clause.Is(0, "unique") {
		d.UniqueKeys = append(d.UniqueKeys, columns)
	}
}

func parseForeignKey(schema string, clause sqltext.Tokens) ForeignKey {
	qualifier, name, next := clause.QualifiedName(clause.Find(0, "references") + 1)
	key := ForeignKey{Parent: table.Name{Schema: schema, Name: name}}
	if qualifier != "" {
		key.Parent.Schema = qualifier
	}
	for _, column := range listAt(clause, clause.Find(next, "(")) {
		key.Columns = append(key.Columns, strings.ToLower(column.At(0).Value()))
	}
	for i := next; i < len(clause); i++ {
		if clause.Is(i, "on") && !clause.Is(i+2, "restrict", "no") {
			key.OnDelete = key.OnDelete || clause.Is(i+1, "delete")
			key.OnUpdate = key.OnUpdate || clause.Is(i+1, "update")
		}
	}
	return key
}
