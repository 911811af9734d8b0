package rowsafety

import (
	"fmt"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// CheckJoins returns the reason to reject a sequence of statements, or "" if they are safe. It
// rejects a multiple-table UPDATE or DELETE that changes a table both directly and through a
// foreign key cascade. The server would log the direct change with a stale before image, that is,
// with the row as it was before the cascade. Triggers can have the same effect; see
// CheckDefinitions.
func (s Session) CheckJoins(statements ...*syntax.Statement) (reason string, err error) {
	for _, statement := range statements {
		s.Schema = statement.SchemaAfter(s.Schema)
		tables := writtenBy(statement)
		if len(tables) < 2 {
			continue
		}
		c := &catalog{session: s, primaryKeys: map[schema.Name][]string{}, views: map[schema.Name]view{}}
		c.loadSettings()
		loaded := map[schema.Name]bool{}
		for _, t := range tables {
			c.loadAncestors(c.table(qualified(t.Name, s.Schema)), loaded, statement.Unknown)
		}
		if c.err != nil {
			return "", c.err
		}
		changes := changesOf(tables, s.Schema)
		var targets []schema.Name
		for _, changed := range c.throughViews(changes) {
			if slices.ContainsFunc(c.foreignKeys, func(k schema.ForeignKey) bool { return k.Child == changed.table }) {
				targets = append(targets, changed.table)
			}
		}
		for _, target := range distinct(targets) {
			switch found := c.follow(trigger{table: target, event: changes[0].event, body: &body{changes: changes}}); {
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
// If guessed is set, the name need not be that of a table.
func (c *catalog) loadAncestors(table schema.Name, loaded map[schema.Name]bool, guessed bool) {
	if loaded[table] || c.err != nil {
		return
	}
	loaded[table], c.primaryKeys[table] = true, nil
	definition, err := c.session.definition(table)
	if !guessed || !wire.IsServerError(err) {
		c.err = err
	}
	if definition == nil || definition.DDL == nil {
		return
	}
	if definition.DDL.Kind == ddl.View {
		c.views[table] = viewOf(definition, c.session.Schema)
		for _, base := range c.views[table].tables {
			c.loadAncestors(c.table(base), loaded, definition.Unknown)
		}
		return
	}
	known := len(c.foreignKeys)
	c.alterTable(table, definition.DDL.Clauses)
	for _, k := range slices.Clone(c.foreignKeys[known:]) {
		if k.Acts() {
			c.loadAncestors(k.Parent, loaded, false)
		}
	}
}
