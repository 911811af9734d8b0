package rowevent

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
)

// maxMergedTables limits the tables of a merged statement. A replica searches their list for each event.
const maxMergedTables = 32

// Merger joins consecutive row-based statements, so that a replica opens and locks their tables once.
// The row events keep their order. The zero value is ready.
type Merger struct {
	tables tableTraits
	mapped map[uint64]*Table // scratch of Check

	// The statement that is being built.
	maps    []binlog.Event
	rows    []byte
	lastRow int // where its last event begins
	flags   uint16
	closed  bool // it has events with different flags
}

// Check reports whether events are complete statements that may share a transaction with others, and
// counts their row events. That excludes searches in tables without a key, partial JSON updates, and two
// kinds of change for which a FULLTEXT index needs the earlier ones to be committed:
//
//   - InnoDB limits the distance of a value in an FTS_DOC_ID column from the last committed one.
//   - It can fail to index a row whose primary key changes after its text, within one transaction. A table
//     map does not show such indexes, so this applies to all tables, and to updates with unlogged cascades.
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

// Add takes events that have passed Check, and appends any statements that are finished to b. The events
// must not change before End.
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

// examine returns the size of the first statement, and whether it can join the current one.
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

// mapOf returns a table map of the current statement with the same ID or name. The master gives a table a
// new ID when it opens it again, and another master uses the same IDs for other tables.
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

// End appends the current statement to b.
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

// mergedFlags returns the flags of an event within a merged statement. If the master logs its cascades,
// foreign keys are disabled for deletions (see DeleteMarker), so they are disabled for all events.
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
