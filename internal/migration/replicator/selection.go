package replicator

import (
	"cmp"
	"errors"
	"strings"

	"github.com/phxsql/phxsql/internal/migration/filter"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

var (
	// errCrossesFilter is returned for a statement that moves rows between a replicated table and
	// an excluded table.
	errCrossesFilter = errors.New("the statement involves both a replicated table and an excluded one")
	// errUnknownObjects is returned if the object names in a statement cannot be parsed. Such a
	// statement could change an excluded or a protected object.
	errUnknownObjects = errors.New("the names of the objects that the statement changes cannot be read")
)

// isSystem reports whether a schema is a system schema, which is never replicated. It ignores
// letter case only if the source server ignores case in schema names. On other servers, a schema
// such as SYS can belong to an application.
func isSystem(f filter.Filter, schema string) bool {
	if f.IgnoreCase {
		schema = strings.ToLower(schema)
	}
	return importer.IsSystemSchema(schema)
}

// selection decides which part of one statement is replicated.
type selection struct {
	query
	filter filter.Filter
	named  func(ddl.Name) // called for each selected object, and for a dropped database
}

// table reports whether a table or view is replicated.
func (c selection) table(n ddl.Name) bool {
	selected := !isSystem(c.filter, n.Schema) && c.filter.Table(n.Schema, n.Name)
	if selected {
		c.named(n)
	}
	return selected
}

// together checks that the given tables are either all replicated or all excluded, and returns an
// error otherwise. The first result is true if they are all replicated.
func (c selection) together(tables ...ddl.Name) (selected bool, err error) {
	selected = c.table(tables[0])
	for _, n := range tables[1:] {
		if c.table(n) != selected {
			return false, errCrossesFilter
		}
	}
	return selected, nil
}

// definition edits a DDL or maintenance statement so that the statement affects only replicated
// objects. It reports false if none of the objects that the statement names is replicated. A
// statement that names no database or database object at all is kept unchanged.
func (c selection) definition(e *sqltext.Editor) (keep bool, err error) {
	switch d := c.ddl; {
	case d.Unknown && d.Kind != "":
		return false, errUnknownObjects
	case len(d.Objects) == 0:
		return true, nil
	case len(d.Objects) > 1:
		return c.list(e, func(i int) (bool, error) {
			if d.Verb == ddl.Rename {
				return c.together(d.Renames[i].Old, d.Renames[i].New)
			}
			return c.table(d.Objects[i]), nil
		})
	case d.Table().Name != "":
		return c.together(d.Tables()...)
	default:
		n := d.Object()
		keep = !isSystem(c.filter, n.Schema) && c.filter.Schema(n.Schema)
		if keep && (d.Kind != ddl.Database || d.Verb == ddl.Drop) {
			c.named(n)
		}
		return keep, nil
	}
}

// list removes the objects that are not replicated from a statement that names several, and reports
// whether any remain. For example, DROP TABLE a, b becomes DROP TABLE a if b is excluded. It calls
// the given function with the index of each object, to ask whether that object is replicated.
func (c selection) list(e *sqltext.Editor, selects func(int) (bool, error)) (keep bool, err error) {
	objects := c.ddl.Objects
	for i, n := range objects {
		selected, err := selects(i)
		if err != nil {
			return false, err
		}
		if i > 0 && !(keep && selected) {
			e.Remove(c.s[n.From-1 : n.From]) // the comma
		}
		end := c.ddl.Next
		if i+1 < len(objects) {
			end = objects[i+1].From - 1
		}
		if !selected {
			e.Remove(c.s[n.From:end])
		}
		keep = keep || selected
	}
	return keep, nil
}

// changesOnlyExcluded reports whether a DML statement changes only one table, and that table is
// excluded from replication.
func (c selection) changesOnlyExcluded() bool {
	s, i := c.s, 1
	i = s.SkipAny(i, "low_priority", "high_priority", "delayed", "quick", "ignore")
	schema, name, next := s.QualifiedName(max(s.Skip(i, "into"), s.Skip(i, "from")))
	selected := name == "" || c.table(ddl.Name{Schema: cmp.Or(c.ToUTF8(schema), c.Schema), Name: c.ToUTF8(name)})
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
