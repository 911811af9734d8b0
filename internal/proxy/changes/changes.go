// Package changes records the log position at which each table was last changed. The splitting port
// uses it to run a transaction's query on a follower. If the query's tables have not changed since
// the transaction's snapshot, an up-to-date follower returns the same rows as that snapshot. A replay uses
// it for the tables that a write has read without locks, and for those that later reads must not see.
//
// Tables are identified by hashes of their schemas and names; see statement.Object. A transaction
// whose tables are unknown, such as XA COMMIT, counts as a change of all tables. The package also
// records which objects the most recent DDL statements have changed. If a table has changed, a
// replay can have its rows looked up in the log; see Index.FirstChanged.
package changes

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/platform/notify"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

const (
	// maxTables limits the entries of Index.tables. When the limit is exceeded, the index
	// forgets the individual tables, and treats all tables as changed at that log position.
	maxTables = 200_000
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
	log        Log
	generation atomic.Uint64
	// These signal that the foreign keys may have changed, and that a caller has missed them.
	redefined, missed notify.Wakeup

	mu sync.Mutex
	// definitions holds the newest statements. The index is the generation before the statement, modulo the length.
	definitions [maxDefinitions]definition

	// tables holds the position of each table's last change. The entry in statement.AnySchema has
	// the newest position of all tables with its name.
	tables   map[statement.Object]uint64
	defined  map[statement.Name]uint64 // the position of the last DDL in each schema
	all      uint64                    // the position of the last change that may affect any table
	last     uint64                    // the position of the last transaction
	listedAt uint64                    // the generation for which parents is valid
	// parents maps each table that foreign key actions can change to the tables that cause them.
	// Like tables, it also has entries in statement.AnySchema.
	parents  map[statement.Object][]statement.Object
	children map[statement.Object][]statement.Object // the reverse of parents
}

// New returns an empty index. The index knows nothing about earlier transactions, so the first call
// of Record must mark all tables as changed. To do that, the caller must pass true for isStatement.
func New(cascades Cascades, log Log) *Index {
	return &Index{
		cascades: cascades, log: log, redefined: notify.NewWakeup(), missed: notify.NewWakeup(),
		tables: map[statement.Object]uint64{}, defined: map[statement.Name]uint64{},
	}
}

// Record adds a transaction at a log position. The parameter events holds the transaction's binary
// log events, or nil if they are not available. The flag isStatement marks a transaction that is
// logged as SQL text, such as DDL, rather than as row events. Transactions must be recorded in log
// order; see journal.Recorder.
func (x *Index) Record(position uint64, events []byte, isStatement bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.last = position
	attributed := false
	for event := range binlog.LeadingEvents(events) {
		if m, ok := rowevent.ReadMapHead(event); ok {
			x.change(statement.ObjectOf(string(m.Schema), string(m.Name)), position)
			attributed = true
		}
	}
	if isStatement {
		d := definitionOf(position, events)
		x.definitions[x.Generation()%maxDefinitions] = d
		x.generation.Add(1)
		x.redefined.Send()
		for _, name := range d.names {
			x.tables[inAnySchema(name)] = position
		}
		for _, t := range d.objects {
			x.change(t, position)
			x.defined[t.Schema] = position
		}
		if d.logins {
			x.defined[accountSchema] = position
		}
		attributed = !d.unknown
	}
	if !attributed || len(x.tables) > maxTables { // XA COMMIT and compressed transactions have no table maps
		x.all = position
		clear(x.tables)
		clear(x.defined)
	}
}

func (x *Index) change(t statement.Object, position uint64) {
	x.tables[t], x.tables[inAnySchema(t.Name)] = position, position
}

func inAnySchema(name statement.Name) statement.Object {
	return statement.Object{Schema: statement.AnySchema, Name: name}
}

// Generation returns a number that increases with each statement that may change definitions or
// privileges.
func (x *Index) Generation() uint64 { return x.generation.Load() }

// Unchanged reports whether the tables with the given names, in all schemas, are unchanged since
// the log position after.
func (x *Index) Unchanged(names []statement.Name, after uint64) bool {
	tables := make([]statement.Object, len(names))
	for i, name := range names {
		tables[i] = inAnySchema(name)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.knowsTablesAfter(after) && !x.changedSince(tables, after)
}

// knowsTablesAfter reports whether the index can name all tables that have changed after a log
// position. The caller holds x.mu.
func (x *Index) knowsTablesAfter(after uint64) bool {
	// The foreign keys must be known as of that position. A later foreign key is DDL, which changes its child table.
	if x.anySince(x.listedAt, func(d *definition) bool { return d.position <= after }) {
		x.missed.Send()
		return false
	}
	return x.all <= after
}

// changedSince reports whether any of the tables has changed after a log position, directly or
// through a chain of foreign key actions. It overwrites the slice. The caller holds x.mu.
func (x *Index) changedSince(pending []statement.Object, after uint64) bool {
	visited := map[statement.Object]bool{}
	for len(pending) > 0 {
		t := pending[len(pending)-1]
		pending = pending[:len(pending)-1]
		if x.tables[t] > after || (t == statement.AnyTable && x.last > after) {
			return true
		}
		if parents := x.parents[t]; len(parents) > 0 && !visited[t] {
			visited[t] = true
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
	parents, children := map[statement.Object][]statement.Object{}, map[statement.Object][]statement.Object{}
	for parentName, childNames := range cascades {
		for _, parent := range possibleTables(parentName) {
			for _, child := range possibleTables(childNames...) {
				parents[child] = append(parents[child], parent)
				parents[inAnySchema(child.Name)] = append(parents[inAnySchema(child.Name)], parent)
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
func possibleTables(texts ...string) (tables []statement.Object) {
	for _, text := range texts {
		for i := range len(text) {
			if text[i] == '.' {
				tables = append(tables, statement.ObjectOf(text[:i], text[i+1:]))
			}
		}
	}
	return tables
}
