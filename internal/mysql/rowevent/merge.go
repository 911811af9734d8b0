package rowevent

import (
	"bytes"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
)

// maxMergedTables limits the number of tables in a merged statement, because a replica searches the
// list of tables for each event.
const maxMergedTables = 32

// TableKind tells how the changes of a table may be combined with other changes. It depends on
// indexes and generated columns, which a table map does not show.
type TableKind uint8

const (
	// Unbatchable, the zero value, means that each transaction must commit separately. This applies
	// to a table with a FULLTEXT index. InnoDB collects the changes of such an index until the commit,
	// and omits some of them, or even crashes, if a transaction combines certain changes.
	Unbatchable TableKind = iota
	// Unmergeable means that transactions may be combined, but statements must stay unchanged. This
	// applies to system tables, some of which cannot be locked together with other tables. It also
	// applies to generated columns and to SPATIAL and functional indexes, whose values can depend on
	// the division into events.
	Unmergeable
	// Plain is any other table.
	Plain
)

// Merger merges consecutive row-based statements into one statement, so that a replica opens and
// locks their tables only once. The changes of each table keep their order; see combiner. The zero
// value is ready to use.
type Merger struct {
	tables   tableTraits
	mapped   map[uint64]*Table // table maps by ID; scratch space for Check
	combiner combiner

	// The statement that is being built.
	maps   []mergedMap
	rows   []mergedEvent
	flags  uint16
	closed bool // the merged statement accepts no further statements, because its events do not all have the same flags
}

// mergedMap is a table map of a merged statement.
type mergedMap struct {
	event binlog.Event
	head  MapHead
	table *Table
	group int // the index of the statement's first map with the same table name
}

// Check reports whether the events are complete statements that may commit together with the
// statements of other transactions. It also counts their row events. It rejects:
//
//   - Changes to an Unbatchable table. Updates and deletions are rejected too if they may cause
//     foreign key cascades that are not in the binary log, because those may reach such a table.
//   - Updates with partial images in a statement on a parent table. The replica's foreign key checks
//     must detect a stale image there; see cascadeRewriter.
//   - Changes to a table with an FTS_DOC_ID column. InnoDB limits how far a new ID may be from the last
//     committed ID.
//   - Updates and deletions in tables without a key, and partial JSON updates.
//
// Check calls kindOf for every table map, even after it has found an Unbatchable table.
func (m *Merger) Check(events []byte, kindOf func(*Table) TableKind) (rowEvents int, ok bool) {
	if m.mapped == nil {
		m.mapped = map[uint64]*Table{}
	}
	clear(m.mapped)
	ended, referenced, batchable := false, false, true
	for event, err := range binlog.Events(events) {
		if err != nil {
			return 0, false
		}
		kind := event.Type()
		if head, ok := ReadMapHead(event); ok {
			traits := m.tables.of(event)
			if traits.table == nil || !traits.table.Named || traits.documentID {
				return 0, false
			}
			batchable = kindOf(traits.table) != Unbatchable && batchable
			m.mapped[head.ID], ended, referenced = traits.table, false, referenced || event[rowsFlagsAt]&mapReferenced != 0
		} else if r, ok := readRowsHead(event); ok && kind != binlog.PartialUpdateRows {
			t := m.mapped[r.table]
			if t == nil || kind != binlog.WriteRows && (t.key == nil || referenced && needsForeignKeys(event, r.flags, t)) {
				return 0, false
			}
			rowEvents, ended = rowEvents+1, r.flags&rowsEnd != 0
			if referenced = referenced && !ended; ended {
				clear(m.mapped) // a table map is valid only within its statement
			}
		} else if kind != binlog.RowsQuery {
			return 0, false
		}
	}
	return rowEvents, ended && batchable
}

// needsForeignKeys reports whether the replica must cascade or check foreign keys for an UPDATE or
// DELETE event, in a statement that may change a parent table.
func needsForeignKeys(event binlog.Event, flags uint16, t *Table) bool {
	if flags&rowsNoForeignKeys != 0 {
		return false
	}
	kind := event.Type()
	return flags&rowsCascades == 0 || isUpdate(kind) && !t.namesAllColumns(kind, t.rowsPrefix(kind, event.Body()))
}

// Add merges the events into the statement being built. The events must have passed Check, and must
// not change until End is called. Whenever a merged statement is finished, Add appends that
// statement to b. A statement is appended unchanged unless all its tables are Plain.
func (m *Merger) Add(b, events []byte, kindOf func(*Table) TableKind) []byte {
	for len(events) > 0 {
		size, plain, fits := m.examine(events, kindOf)
		if !plain || !fits {
			b = m.End(b)
		}
		if plain {
			for event := range binlog.LeadingEvents(events[:size]) {
				m.add(event)
			}
		} else {
			b = append(b, events[:size]...)
		}
		events = events[size:]
	}
	return b
}

// examine returns the size in bytes of the first statement in events, whether all its tables are
// plain, and whether it is compatible with the statement being built.
func (m *Merger) examine(events []byte, kindOf func(*Table) TableKind) (size int, plain, fits bool) {
	plain, fits = true, !m.closed && len(m.maps) < maxMergedTables
	for event := range binlog.LeadingEvents(events) {
		size += len(event)
		if head, ok := ReadMapHead(event); ok {
			known := m.mapOf(head)
			if known < 0 || !bytes.Equal(m.maps[known].event.Body(), event.Body()) {
				plain, fits = plain && kindOf(m.tables.of(event).table) == Plain, fits && known < 0
			}
		} else if r, ok := readRowsHead(event); ok {
			if fits = fits && mergedFlags(r.flags) == m.flags; r.flags&rowsEnd != 0 {
				break
			}
		}
	}
	return size, plain, fits
}

// mapOf returns the index of the merged statement's first table map with the same table ID or the
// same table name as head, or -1. Table IDs alone are unreliable: a master assigns a new ID when it
// reopens a table, and after a failover the new master uses the same IDs for other tables.
func (m *Merger) mapOf(head MapHead) int {
	return slices.IndexFunc(m.maps, func(known mergedMap) bool {
		return known.head.ID == head.ID || bytes.Equal(known.head.Name, head.Name) && bytes.Equal(known.head.Schema, head.Schema)
	})
}

func (m *Merger) add(event binlog.Event) {
	if head, ok := ReadMapHead(event); ok {
		if !slices.ContainsFunc(m.maps, func(known mergedMap) bool { return bytes.Equal(known.event.Body(), event.Body()) }) {
			m.maps = append(m.maps, mergedMap{event: event, head: head, table: m.tables.of(event).table})
			m.maps[len(m.maps)-1].group = m.mapOf(head)
		}
	} else if r, ok := readRowsHead(event); ok {
		flags := mergedFlags(r.flags)
		m.closed, m.flags = m.closed || len(m.rows) > 0 && flags != m.flags, flags
		known := m.maps[slices.IndexFunc(m.maps, func(known mergedMap) bool { return known.head.ID == r.table })]
		m.rows = append(m.rows, mergedEvent{Event: event, flags: flags, table: known.table, group: known.group})
	}
}

// End finishes the merged statement, and appends it to b.
func (m *Merger) End(b []byte) []byte {
	if len(m.rows) > 0 {
		for _, known := range m.maps {
			b = append(b, known.event...)
		}
		b = m.combiner.appendEvents(b, m.rows)
	}
	clear(m.maps)
	clear(m.rows)
	m.maps, m.rows, m.closed = m.maps[:0], m.rows[:0], false
	return b
}

// mergedFlags returns the flags that a row event gets when its statement is merged with others.
// Statements can be merged only if their flags agree. If the master logs the rows that foreign key
// cascades change, DeleteMarker has already disabled foreign key checks in the DELETE events.
// mergedFlags then disables the checks in INSERT and UPDATE events too, so that all events have the
// same flags.
func mergedFlags(flags uint16) uint16 {
	if flags&rowsCascades != 0 {
		flags |= rowsNoForeignKeys
	}
	return flags &^ rowsEnd
}
