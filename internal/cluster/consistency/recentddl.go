package consistency

import (
	"slices"
	"sync"

	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/replication/rowsearch"
)

// maxRecentDDL limits the statements kept for one round. After more, every table counts as changed.
const maxRecentDDL = 1000

// recentDDL holds the DDL that was logged during a round. A snapshot does not isolate from DDL:
// after RENAME TABLE or an instant ALTER TABLE, a query can succeed with other rows or columns. The
// log has each statement before any server commits it. It is safe for concurrent use.
type recentDDL struct {
	mu         sync.Mutex
	logged     []queryevent.Query
	statements []rowsearch.Statement // the first ones of logged, tokenized on demand
}

// add ignores statements that cannot change an existing table's indexes, or what its name refers to.
func (d *recentDDL) add(q queryevent.Query) {
	s := sqltext.Head(q.Text, q.Mode, 4)
	index := s.Is(0, "create", "drop") && (s.Is(1, "index") || s.Is(2, "index"))
	if !index && !s.Is(0, "truncate", "rename", "optimize") && (!s.Is(0, "alter", "drop") || !s.Is(s.Object(), "table", "tables", "database", "schema")) {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.logged) <= maxRecentDDL {
		d.logged = append(d.logged, q)
	}
}

// changed reports whether a statement may have changed the table.
func (d *recentDDL) changed(t Table) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.logged) > maxRecentDDL {
		return true
	}
	for _, q := range d.logged[len(d.statements):] {
		d.statements = append(d.statements, rowsearch.ParseStatement(q.Schema, q.Text))
	}
	return slices.ContainsFunc(d.statements, func(s rowsearch.Statement) bool { return s.EffectOn(t.Schema, t.Name).Mentioned })
}

// discard returns a copy of sums in which those of changed tables are unknown.
func (d *recentDDL) discard(chunks []Chunk, sums []Sum) []Sum {
	sums = slices.Clone(sums)
	for i := range sums {
		if chunks[i].ofTable() && d.changed(chunks[i].Table) {
			sums[i] = Sum{Unknown: tableChanged}
		}
	}
	return sums
}
