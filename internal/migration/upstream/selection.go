package upstream

import (
	"cmp"
	"errors"
	"strings"

	"github.com/phxsql/phxsql/internal/migration/filter"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
)

// errCrossesFilter refuses a statement that moves rows between a replicated and an excluded table.
var errCrossesFilter = errors.New("the statement involves both a replicated table and an excluded one")

// isSystem reports whether a schema belongs to each server itself, and is never replicated.
func isSystem(schema string) bool {
	switch strings.ToLower(schema) {
	case "mysql", "sys", "performance_schema", "information_schema", "ndbinfo", "phxsql_import":
		return true
	}
	return false
}

// selection decides which part of one statement is replicated.
type selection struct {
	filter filter.Filter
	s      sqltext.Tokens
	schema string                    // the default one
	named  func(schema, name string) // called for each selected object, and with an empty name for a dropped database
	utf8   func(string) string       // converts a name from the statement's character set
}

// name reads a possibly qualified name at i.
func (c selection) name(i int) (schema, name string, next int) {
	schema, name, next = c.s.QualifiedName(i)
	return cmp.Or(c.utf8(schema), c.schema), c.utf8(name), next
}

// table reports whether the table or view named at i is replicated, and returns the index after it.
func (c selection) table(i int) (selected bool, next int) {
	schema, name, next := c.name(i)
	if selected = !isSystem(schema) && c.filter.Table(schema, name); selected && next > i {
		c.named(schema, name)
	}
	return selected || next == i, next
}

func (c selection) database(name string) bool { return !isSystem(name) && c.filter.Schema(name) }

// definition edits a DDL or maintenance statement so that it affects only replicated objects. It
// reports false if nothing remains. Statements that name no such object are kept.
func (c selection) definition(e *sqltext.Editor) (keep bool, err error) {
	s := c.s
	object := s.Object()
	at := s.SkipIfExists(object + 1)
	switch {
	case s.Is(0, "truncate"):
		keep, _ = c.table(s.Skip(1, "table"))
	case s.Is(0, "rename") && s.Is(1, "table", "tables"):
		return c.list(e, 2, c.renamed)
	case s.Is(0, "analyze", "optimize", "repair"):
		return c.list(e, s.Find(1, "table", "tables")+1, c.listed)
	case s.Is(0, "drop") && s.Is(object, "table", "tables", "view"):
		return c.list(e, at, c.listed)
	case s.Is(0, "alter") && s.Is(object, "table"):
		return c.altered(at)
	case s.Is(object, "table", "view"):
		keep, _ = c.table(at)
	case s.Is(object, "index"), s.Is(0, "create") && s.Is(object, "trigger"):
		keep, _ = c.table(s.Find(object, "on") + 1)
	case s.Is(object, "database", "schema"):
		if keep = c.database(c.databaseName(at)); keep && s.Is(0, "drop") {
			c.named(c.databaseName(at), "")
		}
	case s.Is(object, "trigger", "procedure", "function", "event"):
		schema, name, _ := c.name(at)
		if keep = c.database(schema); keep {
			c.named(schema, name)
		}
	default:
		keep = true
	}
	return keep, nil
}

// databaseName reads the name at i, which ALTER DATABASE may omit.
func (c selection) databaseName(i int) string {
	if c.s.Is(0, "alter") && c.s.Is(i, "default", "character", "charset", "collate", "encryption", "read") {
		return c.schema
	}
	return c.utf8(c.s.At(i).Value())
}

// list removes the excluded items from the comma-separated list at i.
func (c selection) list(e *sqltext.Editor, i int, item func(int) (bool, int, error)) (keep bool, err error) {
	for first := i; ; i++ {
		selected, next, err := item(i)
		if err != nil {
			return false, err
		}
		if i > first && !(keep && selected) {
			e.Remove(c.s[i-1 : i]) // the comma
		}
		if !selected {
			e.Remove(c.s[i:next])
		}
		if keep, i = keep || selected, next; !c.s.Is(i, ",") {
			return keep, nil
		}
	}
}

func (c selection) listed(i int) (selected bool, next int, err error) {
	selected, next = c.table(i)
	return selected, next, nil
}

// renamed reads "a TO b".
func (c selection) renamed(i int) (selected bool, next int, err error) {
	from, next := c.table(i)
	to, next := c.table(c.s.Skip(next, "to"))
	if from != to {
		return false, next, errCrossesFilter
	}
	return from, next, nil
}

// altered decides an ALTER TABLE, which can name a second table in RENAME or EXCHANGE PARTITION.
func (c selection) altered(at int) (keep bool, err error) {
	keep, at = c.table(at)
	for i := at; i < len(c.s); i++ {
		other := c.s.Skip(i, "with", "table")
		if c.s.Match(i, "rename") && !c.s.Is(i+1, "column", "index", "key") {
			other = max(c.s.Skip(i+1, "to"), c.s.Skip(i+1, "as"))
		}
		if other == i {
			continue
		}
		if selected, _ := c.table(other); selected != keep {
			return false, errCrossesFilter
		}
	}
	return keep, nil
}

// changesOnlyExcluded reports whether a DML statement has a single target, which is not replicated.
func (c selection) changesOnlyExcluded() bool {
	s, i := c.s, 1
	for s.Is(i, "low_priority", "high_priority", "delayed", "quick", "ignore") {
		i++
	}
	selected, next := c.table(max(s.Skip(i, "into"), s.Skip(i, "from")))
	switch {
	case s.Is(0, "insert", "replace"):
		return !selected
	case s.Is(0, "update"):
		return !selected && s.Is(next, "set")
	case s.Is(0, "delete"):
		return !selected && (next == len(s) || s.Is(next, "where", "order", "limit"))
	}
	return false
}
