package changes

import (
	"maps"
	"slices"

	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// maxChanged limits the tables that a result of Since lists. Beyond it, all tables count as changed.
const maxChanged = 4096

// accountSchema has the tables that account statements change.
var accountSchema = statement.NameOf("mysql")

// interval holds what the transactions between two log positions have changed.
type interval struct {
	index          *Index
	after, through uint64
	generation     uint64 // at its end
	tables         []statement.Object
	schemas        []statement.Name // those with changed definitions
}

// Since returns a function that reports whether reads can show a transaction that follows a log
// position and has been recorded by now. It returns nil if there is no such transaction. Later
// transactions do not count, unless they rename a table.
func (x *Index) Since(after uint64) func(*statement.SnapshotReads) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	in, changed := interval{index: x, after: after, through: x.last, generation: x.Generation()}, map[statement.Object]bool{}
	for t, position := range x.tables {
		if position > after && t.Schema != statement.AnySchema {
			changed[t] = true
		}
	}
	for schema, position := range x.defined {
		if position > after {
			in.schemas = append(in.schemas, schema)
		}
	}
	switch {
	case x.all > after:
		return (*statement.SnapshotReads).Any
	case len(changed) == 0 && len(in.schemas) == 0:
		return nil
	case !x.addCascades(changed), len(changed) > maxChanged:
		return (*statement.SnapshotReads).Any
	}
	in.tables = slices.Collect(maps.Keys(changed))
	return in.showsIn
}

// addCascades adds the tables that foreign key actions may have changed. A table whose definition
// is newer than the list of foreign keys may have any parent. The result is false if those tables
// are not known. The caller holds mu.
func (x *Index) addCascades(changed map[statement.Object]bool) bool {
	unknown := x.anySince(x.listedAt, func(d *definition) bool {
		for _, t := range d.objects {
			changed[t] = true
		}
		return d.unknown
	})
	for pending := slices.Collect(maps.Keys(changed)); len(pending) > 0; pending = pending[1:] {
		for _, child := range x.children[pending[0]] {
			if !changed[child] {
				changed[child] = true
				pending = append(pending, child)
			}
		}
	}
	return !unknown
}

func (in *interval) showsIn(reads *statement.SnapshotReads) bool {
	if reads.Dictionary && slices.ContainsFunc(in.schemas, reads.HasSchema) {
		return true
	}
	var lookups []*lookup
	for _, rows := range reads.Tables {
		if slices.ContainsFunc(in.tables, rows.Includes) {
			lookups = append(lookups, &lookup{PastRead: statement.PastRead{Rows: rows, After: in.after}})
		}
	}
	return in.renamesAny(reads.Tables) || in.index.search(lookups, in.through) != nil
}

// renamesAny reports whether a statement after the interval may have moved rows to one of the
// tables.
func (in *interval) renamesAny(tables []statement.Rows) bool {
	isRead := func(t statement.Object) bool {
		return slices.ContainsFunc(tables, func(rows statement.Rows) bool { return rows.Includes(t) })
	}
	x := in.index
	x.mu.Lock()
	defer x.mu.Unlock()
	return len(tables) > 0 &&
		x.anySince(in.generation, func(d *definition) bool { return d.unknown || (d.renames && slices.ContainsFunc(d.objects, isRead)) })
}
