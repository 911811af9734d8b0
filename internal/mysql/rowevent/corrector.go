package rowevent

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
)

// Corrector corrects the row events that MySQL logs for foreign key cascades, so that external
// replicas and other binary log readers can apply them. It disables foreign key checks where
// needed, omits deletions that are logged twice, and updates stale row images; cascadeRewriter and
// DeleteMarker describe these cases. Each event keeps its size, so that binary log positions stay
// valid:
//
//   - An omitted row is replaced by padding in the row event's extra data field, which readers
//     skip. A row event without remaining rows becomes an ignorable event.
//   - If the row images of an update were read before a cascade changed the row, they get the values
//     from after the cascade. This works only if the images contain all columns and do not become
//     longer. Otherwise the event is left unchanged, and a replica stops at it.
//
// Compressed transactions pass unchanged. Payloads.Measure reports whether such a transaction needs
// corrections.
type Corrector struct {
	cascades cascadeRewriter
	marker   DeleteMarker
	marked   bool // the DeleteMarker has changed an event
}

// NewCorrector returns a Corrector that passes the corrected stream to out.
func NewCorrector(out func([]byte) error) *Corrector {
	c := &Corrector{}
	c.cascades = cascadeRewriter{sameSize: true, out: func(b []byte) error {
		b, marked := c.marker.Mark(b)
		c.marked = c.marked || marked
		return out(b)
	}}
	return c
}

// Write corrects the next part of the stream, which may end in the middle of an event. Row events
// can be held back until the end of their statement.
func (c *Corrector) Write(b []byte) error { return c.cascades.write(b) }

// Inside reports whether the stream is in the middle of an event.
func (c *Corrector) Inside() bool { return c.cascades.split.Inside() }

// refresh corrects the row images of an update if they are stale, that is, if they were read before
// a foreign key cascade changed the row. The parameter current holds the row's values after the
// cascade, but only for the columns whose types are allowed in a foreign key. The result reports
// whether refresh has changed the images.
func refresh(c *RawChange, current Image) (changed bool) {
	for i, cell := range current[:min(len(current), len(c.Before))] {
		if cell.State == Absent || cell.Equal(c.Before[i]) {
			continue
		}
		if c.After[i].Equal(c.Before[i]) { // InnoDB writes only the columns in which the images differ
			c.After[i] = cell
		}
		c.Before[i], changed = cell, true
	}
	if changed {
		c.logged = c.Table.appendImage(c.Table.appendImage(nil, c.Before), c.After)
	}
	return changed
}

// keyableCells copies the cells of an image whose column types are allowed in a foreign key. It
// also returns the size of the copy in memory, in bytes.
func (t *Table) keyableCells(m Image) (cells Image, size int) {
	const cellSize = 32
	cells = make(Image, len(m))
	for i, cell := range m {
		if t.Columns[i].keyable() {
			cells[i] = Cell{cell.State, bytes.Clone(cell.Bytes)}
		}
		size += cellSize + len(cells[i].Bytes)
	}
	return cells, size
}

// pad enlarges the body of a row event by n bytes, which it adds to the event's extra data field.
// The result missing is 0 on success. If the field would exceed its maximum size, pad returns the
// body unchanged, and missing is n.
func pad(body []byte, n int) (padded []byte, missing int) {
	const sizeAt, unknownType = rowsHeadEnd - binlog.HeaderSize, 0xff
	if n == 0 { // the body may be malformed here; with n > 0, parseRows has accepted it
		return body, 0
	}
	size := int(binary.LittleEndian.Uint16(body[sizeAt:]))
	if size+n > math.MaxUint16 {
		return body, n
	}
	padded = slices.Concat(body[:sizeAt+size], bytes.Repeat([]byte{unknownType}, n), body[sizeAt+size:])
	binary.LittleEndian.PutUint16(padded[sizeAt:], uint16(size+n))
	return padded, 0
}

// ignorable returns a filler event, which readers of the binary log skip. It has the size, time and
// server ID in the header h.
func ignorable(h binlog.Header) []byte {
	h.Type, h.Flags = binlog.Ignorable, binlog.FlagIgnorable
	return binlog.AppendEvent(nil, h, make([]byte, h.Size-binlog.HeaderSize-binlog.ChecksumSize), 0)
}
