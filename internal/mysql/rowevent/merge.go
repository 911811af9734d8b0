package rowevent

import (
	"bytes"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/tabledef"
)

// maxMergedTables limits the number of tables in a merged statement, because a replica searches the
// list of tables for each event.
const maxMergedTables = 32

// Merger merges consecutive row-based statements into one statement, so that a replica opens and
// locks their tables only once. The changes of each table keep their order; see combiner. The zero
// value is ready to use.
type Merger struct {
	tables   tableTraits
	mapped   map[uint64]*Table // the table maps of the statement that is being read, by ID
	keys     keyChanges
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
//   - Changes to an Unbatchable table, or to a table whose definition is unknown.
//   - Updates and deletions that may cause cascades which are not in the binary log, unless those can
//     reach only Plain tables.
//   - Updates with partial images in a statement on a parent table. The replica's foreign key checks
//     must detect a stale image there; see cascadeRewriter.
//   - Changes to a table with an FTS_DOC_ID column. InnoDB limits how far a new ID may be from the last
//     committed ID.
//   - Updates and deletions in tables without a key, and partial JSON updates.
func (m *Merger) Check(events []byte, catalog Catalog) (rowEvents int, ok bool) {
	m.beginStatement()
	ended, referenced := false, false
	for event, err := range binlog.Events(events) {
		if err != nil {
			return 0, false
		}
		kind := event.Type()
		if head, ok := ReadMapHead(event); ok {
			traits := m.tables.of(event)
			if traits.table == nil || !traits.table.Named || traits.documentID || kindOf(traits.table, catalog) == tabledef.Unbatchable {
				return 0, false
			}
			m.mapped[head.ID] = traits.table
			ended = false
			referenced = referenced || event[rowsFlagsAt]&mapReferenced != 0
		} else if r, ok := readRowsHead(event); ok && kind != binlog.PartialUpdateRows {
			t := m.mapped[r.table]
			if t == nil || (kind != binlog.WriteRows && !m.mayBatchChange(event, r.flags, t, referenced, catalog)) {
				return 0, false
			}
			rowEvents++
			if ended = r.flags&rowsEnd != 0; ended {
				referenced = false
				m.beginStatement()
			}
		} else if kind != binlog.RowsQuery {
			return 0, false
		}
	}
	return rowEvents, ended
}

// beginStatement forgets the table maps, which are valid only within their statement.
func (m *Merger) beginStatement() {
	if m.mapped == nil {
		m.mapped = map[uint64]*Table{}
	}
	clear(m.mapped)
}

// mayBatchChange reports whether an UPDATE or DELETE event may be part of a batch. The flag referenced
// is set if its statement may change a parent table.
func (m *Merger) mayBatchChange(event binlog.Event, flags uint16, t *Table, referenced bool, catalog Catalog) bool {
	kind := event.Type()
	switch {
	case t.key == nil:
		return false
	case flags&rowsNoForeignKeys != 0:
		return true
	case referenced && isUpdate(kind) && !t.namesAllColumns(kind, t.rowsPrefix(kind, event.Body())):
		return false
	case !m.keys.mayCascade(event, flags, t, catalog):
		return true
	}
	dependents := catalog.Dependents(t.name())
	return dependents != nil && dependents.ReachesOnlyPlain
}

// Add merges the events into the statement being built. The events must have passed Check, and must
// not change until End is called. Whenever a merged statement is finished, Add appends that
// statement to b. A statement is appended unchanged unless all its tables are Plain, and it causes no
// cascade that the replica must execute.
func (m *Merger) Add(b, events []byte, catalog Catalog) []byte {
	for len(events) > 0 {
		size, plain, fits := m.examine(events, catalog)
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

// examine returns the size in bytes of the first statement in events, whether it may be merged, and
// whether it is compatible with the statement being built.
func (m *Merger) examine(events []byte, catalog Catalog) (size int, plain, fits bool) {
	m.beginStatement()
	plain = true
	fits = !m.closed && len(m.maps) < maxMergedTables
	for event := range binlog.LeadingEvents(events) {
		size += len(event)
		if head, ok := ReadMapHead(event); ok {
			known := m.mapOf(head)
			if known >= 0 && bytes.Equal(m.maps[known].event.Body(), event.Body()) {
				m.mapped[head.ID] = m.maps[known].table
				continue
			}
			t := m.tables.of(event).table
			m.mapped[head.ID] = t
			plain = plain && kindOf(t, catalog) == tabledef.Plain
			fits = fits && known < 0
		} else if r, ok := readRowsHead(event); ok {
			plain = plain && !m.keys.mayCascade(event, r.flags, m.mapped[r.table], catalog)
			fits = fits && mergedFlags(r.flags) == m.flags
			if r.flags&rowsEnd != 0 {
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
		return known.head.ID == head.ID || (bytes.Equal(known.head.Name, head.Name) && bytes.Equal(known.head.Schema, head.Schema))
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
		m.closed, m.flags = m.closed || (len(m.rows) > 0 && flags != m.flags), flags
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
	m.maps = m.maps[:0]
	m.rows = m.rows[:0]
	m.closed = false
	return b
}

// mergedFlags returns the flags that a row event gets when its statement is merged with others.
// Statements can be merged only if their flags agree. Foreign keys are disabled: the master has checked
// them, and a statement is merged only if its cascades are logged or it has none.
func mergedFlags(flags uint16) uint16 { return (flags | rowsNoForeignKeys) &^ rowsEnd }
