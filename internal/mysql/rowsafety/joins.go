package rowsafety

import (
	"fmt"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// CheckJoins returns the reason to reject the statements in an SQL text, or "" if they are safe. It
// rejects a multiple-table UPDATE or DELETE that changes a table both directly and through a
// foreign key cascade. The server would log the direct change with a stale before image, that is,
// with the row as it was before the cascade. Triggers can have the same effect; see
// CheckDefinitions.
func (s Session) CheckJoins(text string) (reason string, err error) {
	for _, statement := range rewrite.ScriptOf(text, s.Mode).Parts() {
		if statement.Is(0, "use") {
			s.Schema = statement.At(1).Value()
		}
		if !statement.Is(0, "update", "delete", "with") {
			continue
		}
		b := readBody(statement, s.Schema)
		if len(b.tables) < 2 {
			continue
		}
		c := &catalog{session: s, primaryKeys: map[name][]string{}, views: map[name]view{}}
		c.loadSettings()
		loaded := map[name]bool{}
		for _, r := range b.tables {
			c.loadAncestors(c.table(r.table), loaded)
		}
		if c.err != nil {
			return "", c.err
		}
		for _, changed := range slices.CompactFunc(c.throughViews(b.changes), func(a, b change) bool { return a.table == b.table }) {
			switch found := c.follow(trigger{table: changed.table, event: b.changes[0].event, body: &body{changes: b.changes}}); {
			case found == nil:
			case found.corrected:
				s.warnOfReaders("the statement", *found)
			default:
				return fmt.Sprintf("the statement would change %s both directly and through its foreign key to %s, which followers cannot replicate; "+
					"change the tables in separate statements, or leave %[1]s to the foreign key", found.trigger.table, found.parent), nil
			}
		}
	}
	return "", nil
}

// loadAncestors reads the keys of a table, and of all parent tables whose changes cascade to it.
// For a view, it reads the query, and does the same for the tables of that.
func (c *catalog) loadAncestors(table name, loaded map[name]bool) {
	if loaded[table] || c.err != nil {
		return
	}
	loaded[table], c.primaryKeys[table] = true, nil
	var definition sqltext.Tokens
	if definition, c.err = c.session.definition(table); definition == nil {
		return
	}
	d := ddl.Parse(definition)
	if d.Kind == ddl.View {
		c.views[table] = readView(definition.From(definition.Find(d.Next, "as")+1), columnList(definition, d.Next), c.session.Schema)
		for _, r := range c.views[table].tables {
			c.loadAncestors(c.table(r.table), loaded)
		}
		return
	}
	known := len(c.foreignKeys)
	c.alterTable(table, d.Clauses)
	for _, k := range slices.Clone(c.foreignKeys[known:]) {
		if k.onUpdate != "" || k.onDelete != "" {
			c.loadAncestors(k.parent, loaded)
		}
	}
}
