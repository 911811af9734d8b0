package rowevent

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
)

const (
	// maxTracked limits each of the two generations of a rowHistory, in bytes. At the limit the older
	// one is dropped. A replica stops if it needed a correction for one of those rows.
	maxTracked = 16 << 20
	// trackedOverhead is the memory that a rowHistory needs for a row in addition to its key.
	trackedOverhead = 64
)

// cascadeRewriter corrects a stream of events. Since 9.6, MySQL logs the changes that foreign keys make,
// and replicas do not repeat them. In three cases, replicas reject what MySQL 9.7 logs:
//
//   - A trigger changes a row, and then the key of the row's parent changes. Both changes of the row
//     precede that of the parent, in an event that checks foreign keys. The rewriter disables the checks,
//     which the source has made, in all statements on several tables.
//   - The BEFORE DELETE trigger of a row deletes its parent, or rows refer to each other in a cycle. The
//     row's deletion is logged twice. The rewriter omits the second one.
//   - The BEFORE UPDATE trigger of a row changes the key of its parent. The update is logged with images
//     that were read before the cascade, but InnoDB has written only the columns in which they differ.
//     The rewriter removes the others from the after image. A minimal before image does not show them,
//     so its event keeps the foreign key checks, and stops the replica rather than restore the old key.
//
// The last two need a primary key: without one, the second image could be that of a duplicate row.
type cascadeRewriter struct {
	out     func([]byte) error
	changed bool // an event has been changed

	split      binlog.Splitter
	header     binlog.Header // of the current event
	buffered   bool          // the current event is gathered in event
	event      binlog.Event
	events     int  // examined so far
	mayBeStale bool // the current event may restore a value that a cascade has replaced

	// The current statement.
	tables  []mappedTable
	history rowHistory
	held    binlog.Event // its last row event, which must carry the end flag if all later rows are omitted
}

// mappedTable is a table map that is parsed on demand.
type mappedTable struct {
	id    uint64
	body  []byte // nil once it is parsed
	table *Table // nil without a primary key
}

// write corrects the next part of the stream, which may end anywhere.
func (m *cascadeRewriter) write(b []byte) error { return m.split.Split(b, m.head, m.body) }

func (m *cascadeRewriter) head(h binlog.Header, head []byte) error {
	relevant := h.Type == binlog.TableMap || h.Type.IsRows()
	m.header, m.buffered = h, relevant && h.Size >= rowsHeadEnd+binlog.ChecksumSize && h.Size <= maxCollected
	if !m.buffered || h.Type == binlog.TableMap {
		if err := m.release(); err != nil {
			return err
		}
	}
	if m.buffered {
		m.event = append(slices.Grow(m.event[:0], int(h.Size)), head...)
		return nil
	}
	if m.history = (rowHistory{}); !h.Type.IsRows() { // the event may insert a deleted row again
		m.tables = m.tables[:0]
		if cap(m.event) > 1<<20 {
			m.event = nil
		}
	}
	return m.out(head)
}

func (m *cascadeRewriter) body(b []byte) error {
	if !m.buffered {
		return m.out(b)
	}
	if m.event = append(m.event, b...); len(m.event) < int(m.header.Size) {
		return nil
	}
	body := m.event.Body()
	if m.header.Type == binlog.TableMap {
		id := TableID(body)
		m.tables = slices.DeleteFunc(m.tables, func(t mappedTable) bool { return t.id == id })
		m.tables = append(m.tables, mappedTable{id: id, body: bytes.Clone(body)})
		return m.out(m.event)
	}
	r, _ := readRowsHead(m.event)
	err := m.rows(r, body)
	if r.flags&rowsEnd != 0 {
		m.tables, m.history = m.tables[:0], rowHistory{}
	}
	return err
}

func (m *cascadeRewriter) rows(r rowsHead, body []byte) error {
	plain := m.header.Type != binlog.DeleteRows && len(m.tables) < 2 && m.history.size == 0
	if plain || r.flags&rowsCascades == 0 || !binlog.Verify(m.event) { // the replica reports any damage
		m.history = rowHistory{}
		if err := m.release(); err != nil {
			return err
		}
		return m.out(m.event)
	}
	m.events++
	m.mayBeStale = false
	bodies, corrected := m.correct(r, body)
	flags := r.flags
	if len(m.tables) > 1 && !m.mayBeStale {
		flags |= rowsNoForeignKeys
	}
	switch {
	case corrected:
	case flags != r.flags:
		bodies = [][]byte{body}
	default:
		if err := m.release(); err != nil {
			return err
		}
		if r.flags&rowsEnd != 0 {
			return m.out(m.event)
		}
		m.held = bytes.Clone(m.event)
		return nil
	}
	m.changed = true
	for _, body := range bodies {
		if err := m.release(); err != nil {
			return err
		}
		m.held = rowsEvent(m.header, flags&^rowsEnd, body)
	}
	if flags&rowsEnd == 0 || m.held == nil {
		return nil
	}
	m.held[rowsFlagsAt] |= rowsEnd
	m.held.UpdateChecksum()
	return m.release()
}

// release writes the held event.
func (m *cascadeRewriter) release() error {
	held := m.held
	if m.held = nil; held == nil {
		return nil
	}
	return m.out(held)
}

// keyedTable returns a table of the statement, or nil if it has no known primary key.
func (m *cascadeRewriter) keyedTable(id uint64) *Table {
	i := slices.IndexFunc(m.tables, func(t mappedTable) bool { return t.id == id })
	if i < 0 {
		return nil
	}
	mapped := &m.tables[i]
	if mapped.body != nil {
		if t, err := parseTable(mapped.body); err == nil && t.key != nil {
			mapped.table = t
		}
		mapped.body = nil
	}
	return mapped.table
}

// correct records the rows of the current event. If any needs a correction, it returns the bodies of
// the events that replace it, which may be none.
func (m *cascadeRewriter) correct(r rowsHead, body []byte) (bodies [][]byte, corrected bool) {
	kind := m.header.Type
	if m.history.size == 0 && (kind == binlog.WriteRows || isUpdate(kind) && r.flags&rowsEnd != 0) {
		return nil, false
	}
	t := m.keyedTable(r.table)
	if t == nil {
		return nil, false
	}
	open := false // further rows can be appended to the last body
	err := parseRows(kind, body, map[uint64]*Table{r.table: t}, func(c *RawChange) error {
		switch was := m.history.record(c, m.events); {
		case was.deleted && c.After == nil:
			corrected = true
		case was.event != 0 && !was.deleted && c.After != nil && was.hash != t.hashKeyable(c.Before):
			m.mayBeStale = m.mayBeStale || was.event != m.events && !t.hasKeyable(c.Before)
			bodies, corrected, open = append(bodies, changedColumns(kind, t.rowsPrefix(kind, body), c)), true, false
		case open:
			bodies[len(bodies)-1] = append(bodies[len(bodies)-1], c.logged...)
		default:
			bodies, open = append(bodies, slices.Concat(t.rowsPrefix(kind, body), c.logged)), true
		}
		return nil
	})
	if err != nil {
		m.history = rowHistory{}
	}
	return bodies, corrected && err == nil
}

// changedColumns returns the body of an event that updates one row, and sets only its key and the
// columns in which its images differ.
func changedColumns(kind binlog.Type, prefix []byte, c *RawChange) []byte {
	t, after := c.Table, slices.Clone(c.After)
	var diffs []byte
	documents := 0
	for i := range after {
		if t.Columns[i].kind == typeJSON {
			diffs = appendBit(diffs, documents, after[i].State == Diff)
			documents++
		}
		if after[i].State == Diff {
			after[i].State = Present // it is encoded like a value
		} else if after[i].Equal(c.Before[i]) && !slices.Contains(t.key, i) {
			after[i] = Cell{}
		}
	}
	body := after.appendColumns(bytes.Clone(prefix[:len(prefix)-(len(after)+7)/8]))
	body = t.appendImage(body, c.Before)
	if kind == binlog.PartialUpdateRows {
		body = append(append(body, 1), diffs...) // see Table.diffs
	}
	return t.appendImage(body, after)
}

// rowHistory remembers the rows that a statement has deleted or updated most recently.
type rowHistory struct {
	recent, older map[string]rowState // by table ID and primary key
	size          int                 // of recent, in bytes
}

type rowState struct {
	deleted bool
	event   int    // the number of the event that has updated the row
	hash    uint64 // of the after image
}

var rowSeed = maphash.MakeSeed()

// record adds a change, and returns the previous state of its row, which is zero if it is not known.
func (h *rowHistory) record(c *RawChange, event int) rowState {
	t := c.Table
	if c.Before == nil {
		key, ok := t.rowKey(c.After, nil)
		if h.forget(key); !ok {
			*h = rowHistory{}
		}
		return rowState{}
	}
	key, ok := t.rowKey(c.Before, nil)
	if !ok {
		*h = rowHistory{}
		return rowState{}
	}
	was, known := h.recent[key]
	if !known {
		was = h.older[key]
	}
	if c.After == nil {
		h.put(key, rowState{deleted: true})
		return was
	}
	h.forget(key)
	key, _ = t.rowKey(c.After, c.Before)
	h.put(key, rowState{event: event, hash: t.hashKeyable(c.After)})
	return was
}

func (h *rowHistory) forget(key string) {
	delete(h.recent, key)
	delete(h.older, key)
}

func (h *rowHistory) put(key string, s rowState) {
	if h.recent == nil || h.size > maxTracked {
		*h = rowHistory{recent: map[string]rowState{}, older: h.recent}
	}
	h.recent[key] = s
	h.size += len(key) + trackedOverhead
}

// rowKey identifies a row, and takes the columns that m omits from unchanged. It reports false if a
// part of the primary key is in neither.
func (t *Table) rowKey(m, unchanged Image) (string, bool) {
	key := binary.AppendUvarint(make([]byte, 0, 64), t.id)
	for _, i := range t.key {
		cell := m[i]
		if cell.State == Absent && unchanged != nil {
			cell = unchanged[i]
		}
		if cell.State != Present {
			return "", false
		}
		key = append(binary.AppendUvarint(key, uint64(len(cell.Bytes))), cell.Bytes...)
	}
	return string(key), true
}

// keyable reports whether the column's type is allowed in a foreign key.
func (col *Column) keyable() bool {
	return col.kind != typeBlob && col.kind != typeJSON && col.kind != typeGeometry && col.kind != typeVector
}

// hasKeyable reports whether an image contains all keyable columns.
func (t *Table) hasKeyable(m Image) bool {
	for i, cell := range m {
		if cell.State == Absent && t.Columns[i].keyable() {
			return false
		}
	}
	return true
}

// hashKeyable hashes the keyable columns of an image.
func (t *Table) hashKeyable(m Image) uint64 {
	var h maphash.Hash
	h.SetSeed(rowSeed)
	for i, cell := range m {
		if t.Columns[i].keyable() {
			maphash.WriteComparable(&h, len(cell.Bytes)<<2|int(cell.State))
			_, _ = h.Write(cell.Bytes) // it never fails
		}
	}
	return h.Sum64()
}
