// Package changes records the log position at which each table was last changed. The splitting port
// uses it to run a transaction's query on a follower. If the query's tables have not changed since
// the transaction's snapshot, an up-to-date follower returns the same rows as that snapshot.
//
// Tables are identified by the hash of their name without the schema. A transaction whose tables
// are unknown, such as XA COMMIT, counts as a change of all tables. The package also records
// which objects the most recent DDL statements have changed.
package changes

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

const (
	// maxTables limits the number of tables in the index. When the limit is exceeded, the index
	// forgets the individual tables, and treats all tables as changed at that log position.
	maxTables = 100_000
	// loadTimeout limits one call of the Cascades function.
	loadTimeout = time.Minute
)

// Cascades returns, for each parent table, the child tables that its foreign key actions (such as
// ON DELETE CASCADE) can change without row events. The names have the form schema.table. The
// result must reflect all statements that were passed to Index.Record before the call.
type Cascades func(ctx context.Context) (map[string][]string, error)

// Index records the log position of each table's last change. It is safe for concurrent use.
type Index struct {
	cascades   Cascades
	generation atomic.Uint64

	mu sync.Mutex
	// definitions holds the newest statements. The index is the generation before the statement, modulo the length.
	definitions [maxDefinitions]definition

	tables   map[statement.Name]uint64 // the position of each table's last change
	all      uint64                    // the position of the last change that may affect any table
	listedAt uint64                    // the generation for which parents is valid
	listing  bool
	// parents maps each table that foreign key actions can change to the tables that cause them.
	parents map[statement.Name][]statement.Name
}

// New returns an empty index. The index knows nothing about earlier transactions, so the first call
// of Record must mark all tables as changed. To do that, the caller must pass true for isStatement.
func New(cascades Cascades) *Index {
	return &Index{cascades: cascades, tables: map[statement.Name]uint64{}}
}

// Record adds a transaction at a log position. The parameter events holds the transaction's binary
// log events, or nil if they are not available. The flag isStatement marks a transaction that is
// logged as SQL text, such as DDL, rather than as row events. Transactions must be recorded in log
// order; see journal.Recorder.
func (x *Index) Record(position uint64, events []byte, isStatement bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	attributed := false
	for event := range binlog.LeadingEvents(events) {
		if m, ok := rowevent.ReadMapHead(event); ok {
			x.tables[statement.NameOf(string(m.Name))], attributed = position, true
		}
	}
	if isStatement {
		d := definitionOf(position, events)
		x.definitions[x.Generation()%maxDefinitions] = d
		x.generation.Add(1)
		for _, name := range d.names {
			x.tables[name] = position
		}
		attributed = !d.unknown
	}
	if !attributed || len(x.tables) > maxTables { // XA COMMIT and compressed transactions have no table maps
		x.all = position
		clear(x.tables)
	}
}

// Generation returns a number that increases with each statement that may change definitions or
// privileges.
func (x *Index) Generation() uint64 { return x.generation.Load() }

// Unchanged reports whether all of the named tables are unchanged since the log position after.
func (x *Index) Unchanged(names []statement.Name, after uint64) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if generation := x.Generation(); x.listedAt != generation && !x.listing {
		x.listing = true
		go x.listParents(generation)
	}
	// The foreign keys must be known as of that position. A later foreign key is DDL, which changes its child table.
	if x.anySince(x.listedAt, func(d *definition) bool { return d.position <= after }) {
		return false
	}
	return x.all <= after && !x.changedSince(names, after)
}

// changedSince reports whether any of the tables has changed after a log position, directly or
// through a chain of foreign key actions. The caller holds x.mu.
func (x *Index) changedSince(names []statement.Name, after uint64) bool {
	pending := slices.Clone(names)
	visited := map[statement.Name]bool{}
	for len(pending) > 0 {
		name := pending[len(pending)-1]
		pending = pending[:len(pending)-1]
		if x.tables[name] > after {
			return true
		}
		if parents := x.parents[name]; len(parents) > 0 && !visited[name] {
			visited[name] = true
			pending = append(pending, parents...)
		}
	}
	return false
}

// listParents loads the foreign keys that can change a table without row events. After a failure,
// the next call of Unchanged tries again.
func (x *Index) listParents(generation uint64) {
	ctx, cancel := context.WithTimeout(context.Background(), loadTimeout)
	defer cancel()
	cascades, err := x.cascades(ctx)
	parents := map[statement.Name][]statement.Name{}
	for parent, children := range cascades {
		for _, child := range children {
			for _, name := range possibleNames(child) {
				parents[name] = append(parents[name], possibleNames(parent)...)
			}
		}
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.listing = false
	if err == nil {
		x.parents, x.listedAt = parents, generation
	}
}

// possibleNames returns each table name that a text of the form schema.table can contain. There can
// be several, because both names can contain dots.
func possibleNames(qualified string) (names []statement.Name) {
	for i := range len(qualified) {
		if qualified[i] == '.' {
			names = append(names, statement.NameOf(qualified[i+1:]))
		}
	}
	return names
}
