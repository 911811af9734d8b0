package rowsafety

import (
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// view describes how a change of a view reaches its tables.
type view struct {
	tables []reference
	// columns maps the name of a column to that in its table, if they differ. Both are in lowercase.
	columns map[string]string
}

// readView describes a view, given its query and the list of its columns, which may be empty.
func readView(query sqltext.Tokens, names []string, schema string) view {
	for query.Is(0, "(") {
		query = query[1:max(query.SkipParentheses(0)-1, 1)]
	}
	v := view{columns: map[string]string{}}
	from := query.Find(0, "from", "table")
	if from < 0 {
		return v
	}
	v.tables = references(before(query.From(from+1), "where", "order", "window"), schema)
	for i, item := range query[min(1, from):from].Split(",") {
		shown := item.At(len(item) - 1)
		source := shown
		if item.Is(len(item)-2, "as") {
			source = item.At(len(item) - 3)
		} else if item.At(len(item) - 2).IsName() {
			source = item.At(len(item) - 2)
		}
		own := strings.ToLower(shown.Value())
		if i < len(names) {
			own = names[i]
		}
		v.columns[own] = strings.ToLower(source.Value())
	}
	return v
}

func (c *catalog) loadViews() {
	c.views = map[name]view{}
	for _, r := range c.list("FROM information_schema.VIEWS WHERE TABLE_SCHEMA <> 'sys' AND IS_UPDATABLE = 'YES'",
		"TABLE_SCHEMA", "TABLE_NAME", "VIEW_DEFINITION") {
		c.views[name{r[0], r[1]}] = readView(sqltext.Tokenize(r[2], c.session.Mode), nil, r[0])
	}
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
		if source, renamed := v.columns[ch.column]; renamed {
			ch.column = source
		}
		for _, r := range v.tables {
			pending = append(pending, change{r.table, ch.event, ch.column})
		}
	}
	return found
}

// rename gives a table or view another name. The bodies of programs and views keep the names in
// their texts.
func (c *catalog) rename(from, to name) {
	follow := func(n *name) {
		if *n == from {
			*n = to
		}
	}
	for i := range c.triggers {
		follow(&c.triggers[i].table)
	}
	for i := range c.foreignKeys {
		follow(&c.foreignKeys[i].child)
		follow(&c.foreignKeys[i].parent)
	}
	c.primaryKeys[to] = c.primaryKey(from)
	if v, isView := c.views[from]; isView {
		delete(c.views, from)
		c.views[to] = v
	}
}
