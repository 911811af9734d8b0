// Package changes records the log position at which each table was last changed. The splitting port
// uses it to run a transaction's query on a follower. If the query's tables have not changed since
// the transaction's snapshot, an up-to-date follower returns the same rows as that snapshot. A replay uses
// it for the tables that a write has read without locks, and for those that later reads must not see.
//
// Tables are identified by hashes of their names, and only Index.Since tells schemas apart. A
// transaction whose tables are unknown, such as XA COMMIT, counts as a change of all tables. The
// package also records which objects the most recent DDL statements have changed.
package changes

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/platform/notify"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

const (
	// maxTables limits the number of tables in the index. When the limit is exceeded, the index
	// forgets the individual tables, and treats all tables as changed at that log position.
	maxTables = 100_000
	// loadTimeout limits one call of the Cascades function.
	loadTimeout = time.Minute
	// Between two such calls, Run pauses for pauseFactor times the duration of the last, from minPause to maxPause.
	pauseFactor = 3
	minPause    = 200 * time.Millisecond
	maxPause    = 10 * time.Second
)

// Cascades returns, for each parent table, the child tables that its foreign key actions (such as
// ON DELETE CASCADE) can change without row events. The names have the form schema.table. The
// result must reflect all statements that were passed to Index.Record before the call.
type Cascades func(ctx context.Context) (map[string][]string, error)

// Index records the log position of each table's last change. It is safe for concurrent use.
type Index struct {
	cascades   Cascades
	generation atomic.Uint64
	// These signal that the foreign keys may have changed, and that a caller has missed them.
	redefined, missed notify.Wakeup

	mu sync.Mutex
	// definitions holds the newest statements. The index is the generation before the statement, modulo the length.
	definitions [maxDefinitions]definition

	tables    map[statement.Name]uint64 // the position of each table's last change
	qualified map[table]uint64          // the same for each schema
	defined   map[statement.Name]uint64 // the position of the last DDL in each schema
	all       uint64                    // the position of the last change that may affect any table
	listedAt  uint64                    // the generation for which parents is valid
	// parents maps each table that foreign key actions can change to the tables that cause them.
	parents  map[statement.Name][]statement.Name
	children map[table][]table // the reverse of parents
}

// New returns an empty index. The index knows nothing about earlier transactions, so the first call
// of Record must mark all tables as changed. To do that, the caller must pass true for isStatement.
func New(cascades Cascades) *Index {
	return &Index{
		cascades: cascades, redefined: notify.NewWakeup(), missed: notify.NewWakeup(),
		tables: map[statement.Name]uint64{}, qualified: map[table]uint64{}, defined: map[statement.Name]uint64{},
	}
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
			t := tableOf(string(m.Schema), string(m.Name))
			x.tables[t.name], x.qualified[t] = position, position
			attributed = true
		}
	}
	if isStatement {
		d := definitionOf(position, events)
		x.definitions[x.Generation()%maxDefinitions] = d
		x.generation.Add(1)
		x.redefined.Send()
		for _, name := range d.names {
			x.tables[name] = position
		}
		for _, t := range d.objects {
			x.qualified[t], x.defined[t.schema] = position, position
		}
		if d.logins {
			x.defined[accountSchema] = position
		}
		attributed = !d.unknown
	}
	if !attributed || len(x.qualified) > maxTables { // XA COMMIT and compressed transactions have no table maps
		x.all = position
		clear(x.tables)
		clear(x.qualified)
		clear(x.defined)
	}
}

// Generation returns a number that increases with each statement that may change definitions or
// privileges.
func (x *Index) Generation() uint64 { return x.generation.Load() }

// Unchanged reports whether all of the named tables are unchanged since the log position after.
func (x *Index) Unchanged(names []statement.Name, after uint64) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	// The foreign keys must be known as of that position. A later foreign key is DDL, which changes its child table.
	if x.anySince(x.listedAt, func(d *definition) bool { return d.position <= after }) {
		x.missed.Send()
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

// Run keeps the foreign keys current until the context ends. They are needed when no server may be available.
func (x *Index) Run(ctx context.Context) {
	for {
		select {
		case <-x.redefined:
		case <-ctx.Done():
			return
		}
		began := time.Now()
		if x.listParents(ctx) != nil { // no server is available
			x.redefined.Send()
		}
		select {
		case <-time.After(min(max(minPause, pauseFactor*time.Since(began)), maxPause)):
		case <-x.missed:
		case <-ctx.Done():
		}
	}
}

// listParents loads the foreign keys that can change a table without row events.
func (x *Index) listParents(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	generation := x.Generation()
	cascades, err := x.cascades(ctx)
	if err != nil {
		return err
	}
	parents, children := map[statement.Name][]statement.Name{}, map[table][]table{}
	for parentName, childNames := range cascades {
		for _, parent := range possibleTables(parentName) {
			for _, child := range possibleTables(childNames...) {
				parents[child.name] = append(parents[child.name], parent.name)
				children[parent] = append(children[parent], child)
			}
		}
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.parents, x.children = parents, children
	x.listedAt = generation
	return nil
}

// possibleTables returns each table that texts of the form schema.table can stand for. There can
// be several for one text, because both names can contain dots.
func possibleTables(texts ...string) (tables []table) {
	for _, text := range texts {
		for i := range len(text) {
			if text[i] == '.' {
				tables = append(tables, tableOf(text[:i], text[i+1:]))
			}
		}
	}
	return tables
}
