package rowsafety

import (
	"cmp"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// mayCloseCycle reports whether a DDL statement could let a trigger change the row that fired it,
// through a foreign key cascade. The result is true if the statement creates a trigger, a routine,
// a view or a foreign key action, drops a primary key, or renames a table.
func mayCloseCycle(outline *syntax.Statement) bool {
	s, d := outline.Tokens, outline.DDL
	if d == nil {
		return false
	}
	if d.Is(ddl.Create, ddl.Trigger, ddl.Procedure, ddl.Function) || d.Has(ddl.DropPrimaryKey) {
		return true
	}
	if (d.Kind == ddl.View && d.Verb != ddl.Drop) || (d.Kind == ddl.Table && len(d.Renames) > 0) {
		return true
	}
	for i := 0; i < len(s) && d.Kind == ddl.Table; i++ {
		if s.Is(i, "update", "delete") && s.Is(i+1, "cascade", "set") {
			return true
		}
	}
	return false
}

// apply simulates a statement: it updates the triggers, routines and keys in c as the statement
// would change them on the server.
func (c *catalog) apply(s *syntax.Statement) {
	c.session.Schema = s.SchemaAfter(c.session.Schema)
	d := s.DDL
	if d == nil {
		return
	}
	nameOf := func(n ddl.Name) schema.Name {
		return schema.Name{Schema: cmp.Or(n.Schema, c.session.Schema), Name: n.Name}
	}
	n := nameOf(d.Object())
	switch {
	case d.Unknown: // the statement is invalid, or irrelevant to the catalog
	case d.Kind == ddl.Trigger:
		n.Schema = c.table(n).Schema
		named := func(t trigger) bool { return t.name == n }
		if d.Verb != ddl.Create {
			c.triggers = slices.DeleteFunc(c.triggers, named)
		} else if !slices.ContainsFunc(c.triggers, named) {
			table := c.table(nameOf(d.On))
			n.Schema = table.Schema
			c.triggers = append(c.triggers, trigger{n, table, s.Tokens.Is(d.Next, "before"), s.Tokens.At(d.Next + 1).Lower(), bodyOf(s.Body(), n.Schema)})
		}
	case d.Kind == ddl.Procedure, d.Kind == ddl.Function:
		r := (routine{ofRoutine(n), string(d.Kind)})
		if d.Verb == ddl.Drop {
			delete(c.routines, r)
		} else if d.Verb == ddl.Create && c.routines[r] == nil {
			c.routines[r] = bodyOf(s.Body(), n.Schema)
		}
	case d.Is(ddl.Drop, ddl.View):
		for _, dropped := range d.Objects {
			delete(c.views, c.table(nameOf(dropped)))
		}
	case d.Kind == ddl.View:
		c.views[c.table(n)] = viewOf(s, c.session.Schema)
	case d.Temporary:
	case d.Is(ddl.Drop, ddl.Table):
		for _, table := range d.Objects {
			c.dropTable(c.table(nameOf(table)))
		}
	case len(d.Clauses) > 0:
		c.alterTable(c.table(nameOf(d.Table())), d.Clauses)
	}
	for i := 0; i < len(d.Renames) && d.Kind == ddl.Table; i++ {
		c.rename(c.table(nameOf(d.Renames[i].Old)), c.table(nameOf(d.Renames[i].New)))
	}
}

// alterTable applies the clauses of ALTER TABLE, or the definitions of CREATE TABLE.
func (c *catalog) alterTable(table schema.Name, clauses []ddl.Clause) {
	for _, clause := range clauses { // apply all drops before any additions, as the server does
		switch clause.Op {
		case ddl.DropPrimaryKey:
			c.primaryKeys[table] = nil
		case ddl.DropForeignKey, ddl.DropConstraint:
			c.foreignKeys = slices.DeleteFunc(c.foreignKeys, func(k schema.ForeignKey) bool {
				return k.Child == table && strings.EqualFold(k.Name, clause.Name)
			})
		default:
		}
	}
	for _, clause := range clauses {
		s, isColumn := clause.Definition, clause.Op == ddl.AddColumn || clause.Op == ddl.ModifyColumn
		columns := columnList(s, s.Find(0, "("))
		if isColumn {
			columns = []string{strings.ToLower(s.At(0).Value())}
		}
		if s.Find(0, "primary") >= 0 {
			c.primaryKeys[table] = columns
		}
		if at := s.Find(0, "references"); at >= 0 && (!isColumn || c.inlineKeys) {
			c.addForeignKey(table, columns, s.From(at+1))
		}
	}
}

// addForeignKey adds a foreign key to the catalog, given the tokens after REFERENCES.
func (c *catalog) addForeignKey(child schema.Name, columns []string, s sqltext.Tokens) {
	k := schema.ParseReference(child, columns, s)
	parent := c.table(k.Parent)
	k.Parent = parent
	if k.ParentColumns == nil {
		k.ParentColumns = c.primaryKey(parent)
	}
	c.foreignKeys = append(c.foreignKeys, k)
}

// columnList returns the names in the parentheses at i, in lowercase.
func columnList(s sqltext.Tokens, i int) []string {
	columns := schema.ColumnList(s, i)
	for n := range columns {
		columns[n] = strings.ToLower(columns[n])
	}
	return columns
}
