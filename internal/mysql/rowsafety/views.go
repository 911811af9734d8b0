package rowsafety

import (
	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// view describes how a change of a view reaches its tables.
type view struct {
	tables []schema.Name
	// columns maps the name of a column to that in its table, if they differ. Both are in lowercase.
	columns map[string]string
}

// viewOf describes a view, given its definition or its query.
func viewOf(s *syntax.Statement, schema string) view {
	v := view{columns: s.ColumnSources()}
	for _, t := range s.Tables {
		if t.Block != nil && t.Block == s.Main {
			v.tables = append(v.tables, qualified(t.Name, schema))
		}
	}
	if s.Unknown {
		for _, n := range s.MayName() {
			v.tables = append(v.tables, qualified(n, schema))
		}
	}
	return v
}

// throughViews returns the changes of tables that the given changes of tables and views can cause.
func (c *catalog) throughViews(changes []change) (found []change) {
	seen := map[change]bool{}
	for pending := append([]change(nil), changes...); len(pending) > 0; pending = pending[1:] {
		ch := pending[0]
		ch.table = c.table(ch.table)
		if seen[ch] {
			continue
		}
		seen[ch] = true
		v, isView := c.views[ch.table]
		if !isView {
			found = append(found, ch)
		}
		if source, renamed := v.columns[ch.column]; renamed && ch.column != anyColumn {
			ch.column = source
		}
		for _, table := range v.tables {
			pending = append(pending, change{table, ch.event, ch.column})
		}
	}
	return found
}

// rename gives a table or view another name. The bodies of programs and views keep the names in
// their texts.
func (c *catalog) rename(from, to schema.Name) {
	for i := range c.triggers {
		if c.triggers[i].table == from {
			c.triggers[i].table = to
		}
	}
	for i := range c.foreignKeys {
		for _, n := range []*schema.Name{&c.foreignKeys[i].Child, &c.foreignKeys[i].Parent} {
			if *n == from {
				*n = to
			}
		}
	}
	c.primaryKeys[to] = c.primaryKey(from)
	if v, isView := c.views[from]; isView {
		delete(c.views, from)
		c.views[to] = v
	}
}
