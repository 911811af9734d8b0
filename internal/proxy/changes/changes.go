// Package changes records the log position at which each table was last changed. The splitting port
// uses it to run a transaction's query on a follower. If the query's tables have not changed since
// the transaction's snapshot, an up-to-date follower returns the same rows as that snapshot.
//
// Tables are identified by the hash of their name without the schema. A transaction whose tables
// are unknown, such as DDL or XA COMMIT, counts as a change of all tables.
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
// ON DELETE CASCADE) change without writing row events. The names have the form schema.table. The
// result must reflect all statements that were passed to Index.Record before the call.
type Cascades func(ctx context.Context) (map[string][]string, error)

// Index records the log position of each table's last change. It is safe for concurrent use.
type Index struct {
	cascades   Cascades
	generation atomic.Uint64

	mu       sync.Mutex
	tables   map[statement.Name]uint64 // the position of each table's last change
	all      uint64                    // the position of the last change that may affect any table
	children map[statement.Name]bool   // the tables that foreign key actions can change; see Cascades
	listedAt uint64                    // the generation for which children is valid
	listing  bool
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
		x.generation.Add(1)
		attributed = false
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
	if generation := x.Generation(); x.listedAt != generation {
		if !x.listing {
			x.listing = true
			go x.listChildren(generation)
		}
		return false
	}
	return x.all <= after && !slices.ContainsFunc(names, func(n statement.Name) bool { return x.tables[n] > after || x.children[n] })
}

// listChildren loads the names of the child tables that foreign key actions can change without
// writing row events. After a failure, the next call of Unchanged tries again.
func (x *Index) listChildren(generation uint64) {
	ctx, cancel := context.WithTimeout(context.Background(), loadTimeout)
	defer cancel()
	cascades, err := x.cascades(ctx)
	children := map[statement.Name]bool{}
	for _, tables := range cascades {
		for _, name := range tables {
			for i := range len(name) {
				if name[i] == '.' { // the schema's name can contain dots too
					children[statement.NameOf(name[i+1:])] = true
				}
			}
		}
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.listing = false; err == nil {
		x.children, x.listedAt = children, generation
	}
}
