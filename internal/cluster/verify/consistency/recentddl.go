package consistency

import (
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/sql/schema"
)

// recentDDL tracks the DDL that was logged during a comparison round. The round reads from an
// InnoDB snapshot, but a snapshot does not hide the effects of DDL: after RENAME TABLE or an
// instant ALTER TABLE, a query can succeed but return different rows or columns. No DDL is missed,
// because each statement is in the log before any server commits it. recentDDL is safe for
// concurrent use.
type recentDDL struct{ tracker schema.Tracker }

// add records a statement if it can change an existing table, its indexes, or which table a name
// refers to.
func (d *recentDDL) add(q queryevent.Query) {
	d.tracker.Record(time.Now(), q.Change().Tables(schema.AnyAction&^(schema.Created|schema.Analyzed))...)
}

// changed reports whether a statement may have changed the table.
func (d *recentDDL) changed(t Table) bool { return d.tracker.Changed(schema.Name(t)) }

// discard returns a copy of the given checksums. In the copy, a checksum is marked as unknown if
// DDL has changed its table during the round.
func (d *recentDDL) discard(chunks []Chunk, sums []Sum) []Sum {
	sums = slices.Clone(sums)
	for i := range sums {
		if chunks[i].ofTable() && d.changed(chunks[i].Table) {
			sums[i] = Sum{Unknown: tableChanged}
		}
	}
	return sums
}
