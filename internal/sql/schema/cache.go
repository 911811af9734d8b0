package schema

import (
	"maps"
	"slices"
)

// maxCached limits the number of values in a Cache. At the limit, the cache is emptied.
const maxCached = 200_000

// Cache holds, for each table or view, a value that was derived from definitions at one position of
// the log. The zero value is empty. It is not safe for concurrent use.
type Cache[V any] struct{ entries map[Name]entry[V] }

type entry[V any] struct {
	value V
	basis []Name // folded
}

// Get returns the value of a table. The name must be spelled as it was for Put.
func (c *Cache[V]) Get(name Name) (value V, found bool) {
	e, found := c.entries[name]
	return e.value, found
}

// Put stores a value until the table, or one of the others, is redefined. The others must include
// all names on which the value depends, even those that do not exist: the parents of a table's
// foreign keys, and the tables and views below a view.
func (c *Cache[V]) Put(name Name, value V, others ...Name) {
	if c.entries == nil || len(c.entries) >= maxCached {
		c.entries = map[Name]entry[V]{}
	}
	basis := []Name{name.Folded()}
	for _, other := range others {
		basis = append(basis, other.Folded())
	}
	c.entries[name] = entry[V]{value, basis}
}

// Invalidate removes the values that a statement may make outdated.
func (c *Cache[V]) Invalidate(change Change) {
	for _, p := range change.Tables(Redefined) {
		matches := p.folded().matchesFolded
		maps.DeleteFunc(c.entries, func(_ Name, e entry[V]) bool { return slices.ContainsFunc(e.basis, matches) })
	}
}

// Clear removes all values.
func (c *Cache[V]) Clear() { c.entries = nil }

// Clone returns an independent copy, which shares the values.
func (c *Cache[V]) Clone() Cache[V] { return Cache[V]{maps.Clone(c.entries)} }
