package consistency

import (
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/ddl"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
)

// recentDDL tracks the DDL that was logged during a round. A snapshot does not isolate from DDL:
// after RENAME TABLE or an instant ALTER TABLE, a query can succeed with other rows or columns. The
// log has each statement before any server commits it. It is safe for concurrent use.
type recentDDL struct{ tracker ddl.Tracker }

// add ignores statements that cannot change an existing table's indexes, or what its name refers to.
func (d *recentDDL) add(q queryevent.Query) {
	switch s := q.DDL(); {
	case s.Unknown:
		d.tracker.Record(nil, time.Now())
	case s.Is(ddl.Drop, ddl.Database):
		d.tracker.Record(s.Objects, time.Now())
	case s.Kind == ddl.Index, s.Kind == ddl.Table && !slices.Contains([]ddl.Verb{ddl.Create, ddl.Analyze, ddl.Repair}, s.Verb):
		d.tracker.Record(s.Tables(), time.Now())
	}
}

// changed reports whether a statement may have changed the table.
func (d *recentDDL) changed(t Table) bool { return d.tracker.Changed(t.Schema, t.Name) }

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
