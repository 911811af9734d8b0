package tabledef

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// maxTables limits the number of definitions in a Cache. At the limit, the cache is emptied.
const maxTables = 200_000

// Server reads definitions from the replica. Before it does, it must wait until the replica has
// executed the last statement for which Cache.Invalidate has returned true.
type Server interface {
	// ShowCreate returns the output of SHOW CREATE TABLE, or table.ErrNotFound.
	ShowCreate(name table.Name) (string, error)
	// Children lists the tables that have a foreign key to the given table.
	Children(parent table.Name) ([]table.Name, error)
}

// Dependents describes the foreign keys that refer to a table. It is immutable.
type Dependents struct {
	// Columns are the referenced columns, in lowercase. The list is empty if the table is no parent.
	Columns []string
	// OnDelete and OnUpdate are set if a deletion, or an update of one of Columns, can change other
	// rows.
	OnDelete, OnUpdate bool
	// Reached lists the tables that those changes can reach, directly or through further keys.
	Reached []table.Name
	// ReachesOnlyPlain is set if all tables in Reached are Plain.
	ReachesOnlyPlain bool

	basis []table.Name // the tables from whose definitions this value was derived
}

// Cache holds the definitions that are valid at one position of a replication stream. The zero value
// is empty. It is not safe for concurrent use.
type Cache struct {
	tables     map[table.Name]*Definition
	dependents map[table.Name]*Dependents
}

// Clone returns an independent copy.
func (c *Cache) Clone() Cache {
	return Cache{tables: maps.Clone(c.tables), dependents: maps.Clone(c.dependents)}
}

// Definition returns the definition of a table, or nil if it has not been read.
func (c *Cache) Definition(name table.Name) *Definition { return c.tables[name] }

// Dependents returns the foreign keys that refer to a table, or nil if they have not been read.
func (c *Cache) Dependents(name table.Name) *Dependents { return c.dependents[name] }

// ReadDefinition returns the definition of a table, and reads it from the server if necessary.
func (c *Cache) ReadDefinition(s Server, name table.Name) (*Definition, error) {
	if d := c.tables[name]; d != nil {
		return d, nil
	}
	text, err := s.ShowCreate(name)
	if err != nil {
		return nil, err
	}
	if c.tables == nil || len(c.tables) >= maxTables {
		c.tables = map[table.Name]*Definition{}
	}
	c.tables[name] = Parse(name, text)
	return c.tables[name], nil
}

// ReadDependents returns the foreign keys that refer to a table, and reads them from the server if
// necessary.
func (c *Cache) ReadDependents(s Server, name table.Name) (*Dependents, error) {
	if d := c.dependents[name]; d != nil {
		return d, nil
	}
	d := &Dependents{ReachesOnlyPlain: true, basis: []table.Name{name}}
	if err := c.follow(s, d, name, true); err != nil {
		return nil, err
	}
	for i := 0; i < len(d.Reached); i++ {
		if err := c.follow(s, d, d.Reached[i], false); err != nil {
			return nil, err
		}
	}
	if c.dependents == nil || len(c.dependents) >= maxTables {
		c.dependents = map[table.Name]*Dependents{}
	}
	c.dependents[name] = d
	return d, nil
}

// follow adds the children of parent to d. The flag direct is set if parent is the table that d
// describes.
func (c *Cache) follow(s Server, d *Dependents, parent table.Name, direct bool) error {
	children, err := s.Children(parent)
	if err != nil {
		return err
	}
	for _, child := range children {
		definition, err := c.ReadDefinition(s, child)
		if err != nil {
			return err
		}
		keys := definition.keysTo(parent)
		if len(keys) == 0 {
			return fmt.Errorf("read the definition of %v: its foreign key to %v is missing", child, parent)
		}
		d.basis = append(d.basis, child)
		for _, key := range keys {
			if direct {
				d.addDirect(key)
			}
			if (key.OnDelete || key.OnUpdate) && !slices.Contains(d.Reached, child) {
				d.Reached = append(d.Reached, child)
				d.ReachesOnlyPlain = d.ReachesOnlyPlain && definition.Kind == Plain
			}
		}
	}
	return nil
}

// keysTo returns the foreign keys that may refer to the given table.
func (d *Definition) keysTo(parent table.Name) (keys []ForeignKey) {
	for _, key := range d.ForeignKeys {
		if strings.EqualFold(key.Parent.Schema, parent.Schema) && strings.EqualFold(key.Parent.Name, parent.Name) {
			keys = append(keys, key)
		}
	}
	return keys
}

func (d *Dependents) addDirect(key ForeignKey) {
	d.OnDelete = d.OnDelete || key.OnDelete
	d.OnUpdate = d.OnUpdate || key.OnUpdate
	for _, column := range key.Columns {
		if !slices.Contains(d.Columns, column) {
			d.Columns = append(d.Columns, column)
		}
	}
}

// Invalidate forgets what a statement may change, given the statement's query event. It reports
// whether the statement can change any definition, including one that has not been read.
func (c *Cache) Invalidate(event []byte) bool {
	q, ok := queryevent.Parse(event)
	s := q.DDL()
	switch {
	case !ok, s.Unknown, s.Verb == ddl.NotDDL && !leavesTablesAlone(q):
		*c = Cache{}
	case s.Is(ddl.Drop, ddl.Database):
		c.forget(s.Objects)
	case s.Kind == ddl.Index, s.Kind == ddl.Table && s.Verb != ddl.Analyze && s.Verb != ddl.Truncate:
		c.forget(s.Tables())
		if strings.Contains(strings.ToLower(q.Text), "references") { // a new foreign key can refer to any table
			clear(c.dependents)
		}
	default:
		return false
	}
	return true
}

// leavesTablesAlone reports whether a statement that is not DDL is known to change no definition.
func leavesTablesAlone(q queryevent.Query) bool {
	return sqltext.Head(q.Text, q.Mode, 1).Is(0, "grant", "revoke", "flush", "set")
}

// forget removes the definitions of the named tables, and whatever was derived from them. It also
// removes the definitions of their children, which change when a parent or its column is renamed.
func (c *Cache) forget(names []ddl.Name) {
	named := func(t table.Name) bool {
		return len(names) == 0 || slices.ContainsFunc(names, func(n ddl.Name) bool { return n.MayBe(t.Schema, t.Name) })
	}
	maps.DeleteFunc(c.tables, func(name table.Name, d *Definition) bool {
		return named(name) || slices.ContainsFunc(d.ForeignKeys, func(k ForeignKey) bool { return named(k.Parent) })
	})
	maps.DeleteFunc(c.dependents, func(_ table.Name, d *Dependents) bool { return slices.ContainsFunc(d.basis, named) })
}
