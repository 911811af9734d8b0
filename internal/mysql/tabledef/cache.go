package tabledef

import (
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/schema"
)

// Server reads definitions from the replica. Before it does, it must wait until the replica has
// executed the last statement for which Cache.Invalidate has returned true.
type Server interface {
	// ShowCreate returns the output of SHOW CREATE TABLE, or schema.ErrNotFound.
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
}

// Cache holds the definitions that are valid at one position of a replication stream. The zero value
// is empty. It is not safe for concurrent use.
type Cache struct {
	tables     schema.Cache[*Definition]
	dependents schema.Cache[*Dependents]
}

// Clone returns an independent copy.
func (c *Cache) Clone() Cache {
	return Cache{tables: c.tables.Clone(), dependents: c.dependents.Clone()}
}

// Definition returns the definition of a table, or nil if it has not been read.
func (c *Cache) Definition(name table.Name) *Definition {
	d, _ := c.tables.Get(name)
	return d
}

// Dependents returns the foreign keys that refer to a table, or nil if they have not been read.
func (c *Cache) Dependents(name table.Name) *Dependents {
	d, _ := c.dependents.Get(name)
	return d
}

// ReadDefinition returns the definition of a table, and reads it from the server if necessary.
func (c *Cache) ReadDefinition(s Server, name table.Name) (*Definition, error) {
	if d := c.Definition(name); d != nil {
		return d, nil
	}
	text, err := s.ShowCreate(name)
	if err != nil {
		return nil, err
	}
	d := Parse(name, text)
	var parents []table.Name
	for _, key := range d.ForeignKeys {
		parents = append(parents, key.Parent)
	}
	c.tables.Put(name, d, parents...)
	return d, nil
}

// ReadDependents returns the foreign keys that refer to a table, and reads them from the server if
// necessary.
func (c *Cache) ReadDependents(s Server, name table.Name) (*Dependents, error) {
	if d := c.Dependents(name); d != nil {
		return d, nil
	}
	d := &Dependents{ReachesOnlyPlain: true}
	basis, err := c.follow(s, d, name, true)
	for i := 0; i < len(d.Reached) && err == nil; i++ {
		var children []table.Name
		children, err = c.follow(s, d, d.Reached[i], false)
		basis = append(basis, children...)
	}
	if err != nil {
		return nil, err
	}
	c.dependents.Put(name, d, basis...)
	return d, nil
}

// follow adds the children of parent to d, and returns them. The flag direct is set if parent is
// the table that d describes.
func (c *Cache) follow(s Server, d *Dependents, parent table.Name, direct bool) ([]table.Name, error) {
	children, err := s.Children(parent)
	if err != nil {
		return nil, err
	}
	for _, child := range children {
		definition, err := c.ReadDefinition(s, child)
		if err != nil {
			return nil, err
		}
		keys := definition.keysTo(parent)
		if len(keys) == 0 {
			return nil, fmt.Errorf("read the definition of %v: its foreign key to %v is missing", child, parent)
		}
		for _, key := range keys {
			if direct {
				d.addDirect(key)
			}
			if key.Acts() && !slices.Contains(d.Reached, child) {
				d.Reached = append(d.Reached, child)
				d.ReachesOnlyPlain = d.ReachesOnlyPlain && definition.Kind == Plain
			}
		}
	}
	return children, nil
}

// keysTo returns the foreign keys that may refer to the given table.
func (d *Definition) keysTo(parent table.Name) (keys []schema.ForeignKey) {
	for _, key := range d.ForeignKeys {
		if key.Parent.Folded() == parent.Folded() {
			keys = append(keys, key)
		}
	}
	return keys
}

func (d *Dependents) addDirect(key schema.ForeignKey) {
	d.OnDelete = d.OnDelete || key.OnDelete.Acts()
	d.OnUpdate = d.OnUpdate || key.OnUpdate.Acts()
	for _, column := range key.ParentColumns {
		if column = strings.ToLower(column); !slices.Contains(d.Columns, column) {
			d.Columns = append(d.Columns, column)
		}
	}
}

// Invalidate forgets what a statement may change, given the statement's query event. It reports
// whether the statement can change any definition, including one that has not been read.
func (c *Cache) Invalidate(event []byte) bool {
	q, _ := queryevent.Parse(event)
	change := q.Change()
	c.tables.Invalidate(change)
	c.dependents.Invalidate(change)
	if change.NewParents {
		c.dependents.Clear()
	}
	return len(change.Tables(schema.Redefined)) > 0
}
