package rowevent

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
)

// maxMergedTables limits the number of tables in a merged statement, because a replica searches the
// list of tables for each event.
const maxMergedTables = 32

// Merger merges consecutive row-based statements into one statement, so that a replica opens and
// locks their tables only once. The row events keep their order. The zero value is ready to use.
type Merger struct {
	tables tableTraits
	mapped map[uint64]*Table // table maps by ID; scratch space for Check

	// The statement that is being built.
	maps    []binlog.Event
	rows    []byte
	lastRow int // offset in rows of the last row event
	flags   uint16
	closed  bool // the merged statement accepts no further statements, because its events do not all have the same flags
}

// Check reports whether the events are complete statements that may be merged with the statements
// of other transactions. It also counts their row events. It rejects updates and deletions in
// tables without a key, and partial JSON updates. It also rejects two kinds of change that are
// unsafe for a FULLTEXT index unless all earlier changes have been committed:
//
//   - Changes to a table with an FTS_DOC_ID column. InnoDB limits how far a new ID may be from the last
//     committed ID.
//   - Changes of a primary key. InnoDB can fail to index a row if one transaction changes first its
//     text and then its key. Table maps do not show FULLTEXT indexes, so this rule applies to all
//     tables. It also applies to updates that may cause foreign key cascades that are not in the
//     binary log.
func (m *Merger) Check(events []byte) (rowEvents int, ok bool) {
	if m.mapped == nil {
		m.mapped = map[uint64]*Table{}
	}
	clear(m.mapped)
	ended, referenced := false, false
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
			m.mapped[head.ID], ended, referenced = traits.table, false, referenced || event[rowsFlagsAt]&mapReferenced != 0
		} else if r, ok := readRowsHead(event); ok && kind != binlog.PartialUpdateRows {
			t := m.mapped[r.table]
			if t == nil || kind != binlog.WriteRows && t.key == nil {
				return 0, false
			}
			if kind == binlog.UpdateRows && (referenced && r.flags&(rowsCascades|rowsNoForeignKeys) == 0 || m.changesKey(event)) {
				return 0, false
			}
			rowEvents, ended = rowEvents+1, r.flags&rowsEnd != 0
			referenced = referenced && !ended
		} else if kind != binlog.RowsQuery {
			return 0, false
		}
	}
	return rowEvents, ended
}

// changesKey reports whether an UPDATE event changes a primary key, or cannot be parsed.
func (m *Merger) changesKey(event binlog.Event) (changed bool) {
	err := parseRows(binlog.UpdateRows, event.Body(), m.mapped, func(c *RawChange) error {
		changed = changed || c.changedKeyPart() >= 0
		return nil
	})
	return changed || err != nil
}

// Add merges the events into the statement being built. The events must have passed Check, and must
// not change until End is called. Whenever a merged statement is finished, Add appends that
// statement to b.
func (m *Merger) Add(b, events []byte) []byte {
	for len(events) > 0 {
		size, fits := m.examine(events)
		if !fits {
			b = m.End(b)
		}
		for event := range binlog.LeadingEvents(events[:size]) {
			m.add(event)
		}
		events = events[size:]
	}
	return b
}

// examine returns the size in bytes of the first statement in events, and whether it can be merged
// into the statement being built.
func (m *Merger) examine(events []byte) (size int, fits bool) {
	fits = !m.closed && len(m.maps) < maxMergedTables
	for event := range binlog.LeadingEvents(events) {
		size += len(event)
		if head, ok := ReadMapHead(event); ok {
			known := m.mapOf(head)
			fits = fits && (known == nil || bytes.Equal(known.Body(), event.Body()))
		} else if r, ok := readRowsHead(event); ok {
			if fits = fits && mergedFlags(r.flags) == m.flags; r.flags&rowsEnd != 0 {
				break
			}
		}
	}
	return size, fits
}

// mapOf searches the merged statement for a table map with the same table ID or the same table name
// as head. Table IDs alone are unreliable: a master assigns a new ID when it reopens a table, and
// after a failover the new master uses the same IDs for other tables.
func (m *Merger) mapOf(head MapHead) binlog.Event {
	for _, event := range m.maps {
		if known, _ := ReadMapHead(event); known.ID == head.ID || bytes.Equal(known.Name, head.Name) && bytes.Equal(known.Schema, head.Schema) {
			return event
		}
	}
	return nil
}

func (m *Merger) add(event binlog.Event) {
	if event.Type() == binlog.TableMap {
		if !slices.ContainsFunc(m.maps, func(known binlog.Event) bool { return bytes.Equal(known.Body(), event.Body()) }) {
			m.maps = append(m.maps, event)
		}
		return
	}
	if r, ok := readRowsHead(event); ok {
		flags := mergedFlags(r.flags)
		m.closed = m.closed || len(m.rows) > 0 && flags != m.flags
		m.lastRow, m.flags = len(m.rows), flags
		m.rows = append(m.rows, event...)
		setFlags(m.rows[m.lastRow:], flags)
	}
}

// End finishes the merged statement, and appends it to b.
func (m *Merger) End(b []byte) []byte {
	if len(m.rows) > 0 {
		setFlags(m.rows[m.lastRow:], m.flags|rowsEnd)
		for _, event := range m.maps {
			b = append(b, event...)
		}
		b = append(b, m.rows...)
	}
	clear(m.maps)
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

func setFlags(event binlog.Event, flags uint16) {
	binary.LittleEndian.PutUint16(event[rowsFlagsAt:], flags)
	event.UpdateChecksum()
}
