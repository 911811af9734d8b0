package ddl

import (
	"slices"
	"strings"
	"sync"
	"time"
)

// maxTracked limits the number of names in a Tracker. If more names are recorded, the Tracker
// treats all tables as changed.
const maxTracked = 10_000

// Tracker records when DDL last changed each table. A caller that compares rows uses it to discard
// the results for tables that have been altered in the meantime. Tracker ignores the case of names,
// because lower_case_table_names may be set. The zero value is ready for use. It is safe for
// concurrent use.
type Tracker struct {
	mu     sync.Mutex
	newest time.Time
	all    time.Time // time of the latest change that may have affected all tables
	tables map[tableKey]time.Time
}

// tableKey is a table's name in lowercase. If its table field is empty, it stands for all tables in
// the schema.
type tableKey struct{ schema, table string }

func keyOf(schema, table string) tableKey {
	return tableKey{strings.ToLower(schema), strings.ToLower(table)}
}

// Record notes that DDL has changed the given tables or databases. Each name must include its
// schema (see Statement.Resolve). An empty list, or a name that could not be converted to UTF-8,
// means that any table may have been changed.
func (t *Tracker) Record(names []Name, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.newest = now
	garbled := slices.ContainsFunc(names, func(n Name) bool { return isGarbled(n.Schema) || isGarbled(n.Name) })
	if len(names) == 0 || garbled || len(t.tables) >= maxTracked {
		t.all, t.tables = now, nil
		return
	}
	if t.tables == nil {
		t.tables = map[tableKey]time.Time{}
	}
	for _, n := range names {
		t.tables[keyOf(n.Schema, n.Name)] = now
	}
}

// Last returns the time of the newest change, or the zero time.
func (t *Tracker) Last() time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.newest
}

// Changed reports whether any recorded change may have affected a table.
func (t *Tracker) Changed(schema, table string) bool { return !t.LastOf(schema, table).IsZero() }

// LastOf returns the time of the newest change that may have affected a table, or the zero time.
func (t *Tracker) LastOf(schema, table string) time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.MaxFunc([]time.Time{t.all, t.tables[keyOf(schema, "")], t.tables[keyOf(schema, table)]}, time.Time.Compare)
}
