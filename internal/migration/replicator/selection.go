package replicator

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/migration/filter"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/syntax"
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

// definition returns a DDL or maintenance statement that affects only replicated objects. It
// reports false if none of the objects that the statement names is replicated. A statement that
// names no database or database object at all is kept unchanged.
func (c selection) definition() (text string, keep bool, err error) {
	switch d := c.ddl; {
	case d.Unknown && d.Kind != "":
		err = errUnknownObjects
	case len(d.Objects) == 0:
		keep = true
	case len(d.Objects) > 1:
		return c.list()
	case d.Table().Name != "":
		keep, err = c.together(d.Tables()...)
	default:
		n := d.Object()
		keep = !isSystem(c.filter, n.Schema) && c.filter.Schema(n.Schema)
		if keep && (d.Kind != ddl.Database || d.Verb == ddl.Drop) {
			c.named(n)
		}
	}
	return c.Text, keep, err
}

// list is like definition, for a statement that names several tables.
func (c selection) list() (text string, keep bool, err error) {
	selected := make([]bool, len(c.ddl.Objects))
	for i, n := range c.ddl.Objects {
		if c.ddl.Verb != ddl.Rename {
			selected[i] = c.table(n)
		} else if selected[i], err = c.together(n, c.ddl.Renames[i].New); err != nil {
			return c.Text, false, err
		}
	}
	if !slices.Contains(selected, true) {
		return c.Text, false, nil
	}
	return ddl.WithObjects(c.Text, c.Mode, selected), true, nil
}

// changesOnlyExcluded reports whether all tables that a DML statement changes are excluded from
// replication.
func (c selection) changesOnlyExcluded() bool {
	s := c.outline()
	changed, selected := false, false
	for t := range s.AllTables(syntax.Changes) {
		changed = true
		selected = c.table(ddl.Name{Schema: cmp.Or(c.ToUTF8(t.Schema), c.Schema), Name: c.ToUTF8(t.Name.Name)}) || selected
	}
	// The rest of an INSERT cannot add a target, so it may be too long to be read.
	return changed && !selected && (!s.Unknown || s.Kind == syntax.Insert || s.Kind == syntax.Replace)
}
