package rowevent

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// ColumnOmitter removes columns from the before images of tables without a key, so that a replica
// does not compare these columns when it searches for a row. This is needed for generated columns,
// which a replica recomputes for the before image. If the row was written with a different time
// zone or different session variables, the recomputed value differs from the stored one, and the
// replica fails to find the row.
type ColumnOmitter struct {
	out     func([]byte) error
	columns func(t *Table) ([]string, error)

	split    binlog.Splitter
	header   binlog.Header
	buffered bool
	event    binlog.Event
	mapped   map[uint64]*omission // the tables without a key that were mapped since the last Query event, by table ID
	known    map[string]*omission // cache of omissions, by the table map's bytes after its ID and flags; nil for a table with a key
	size     int                  // total size of the cache's keys, in bytes
}

type omission struct {
	table    *Table
	resolved bool
	omitted  []int
}

// NewColumnOmitter returns a ColumnOmitter that passes the rewritten events to out. The callback
// "columns" must return the lowercase names of the columns to remove from a table's before images.
// The callback is not called for the table map event itself, but just before the next UPDATE or
// DELETE event. It is never called in the middle of an event.
func NewColumnOmitter(out func([]byte) error, columns func(t *Table) ([]string, error)) *ColumnOmitter {
	return &ColumnOmitter{out: out, columns: columns, mapped: map[uint64]*omission{}, known: map[string]*omission{}}
}

// Forget clears the cached lists of columns to omit. It must be called for each statement that may
// change a table definition.
func (o *ColumnOmitter) Forget() {
	clear(o.known)
	o.size = 0
}

// Write takes the next chunk of a stream of uncompressed events. A chunk may end in the middle of
// an event.
func (o *ColumnOmitter) Write(b []byte) error { return o.split.Split(b, o.head, o.body) }

func (o *ColumnOmitter) head(h binlog.Header, head []byte) error {
	if h.Type == binlog.Query {
		clear(o.mapped)
	}
	searches := h.Type.IsRows() && h.Type != binlog.WriteRows
	relevant := false
	for _, m := range o.mapped {
		if searches && !m.resolved {
			if err := o.resolve(m); err != nil {
				return err
			}
		}
		relevant = relevant || (searches && len(m.omitted) > 0)
	}
	if o.header, o.buffered = h, h.Size >= rowsHeadEnd+binlog.ChecksumSize && h.Size <= maxEvent && (relevant || h.Type == binlog.TableMap); !o.buffered {
		return o.out(head)
	}
	o.event = append(slices.Grow(o.event[:0], int(h.Size)), head...)
	return nil
}

func (o *ColumnOmitter) resolve(m *omission) error {
	names, err := o.columns(m.table)
	for i, c := range m.table.Columns {
		if slices.Contains(names, strings.ToLower(c.Name)) {
			m.omitted = append(m.omitted, i)
		}
	}
	m.resolved = true
	return err
}

func (o *ColumnOmitter) body(b []byte) error {
	if !o.buffered {
		return o.out(b)
	}
	if o.event = append(o.event, b...); len(o.event) < int(o.header.Size) {
		return nil
	}
	event, body := o.event, o.event.Body()
	if cap(o.event) > 1<<20 {
		o.event = nil
	}
	id := TableID(body)
	if o.header.Type == binlog.TableMap {
		o.noteMap(id, body)
	} else if m := o.mapped[id]; m != nil && len(m.omitted) > 0 && binlog.Verify(event) {
		if rewritten, ok := m.rewrite(o.header.Type, body); ok { // pass a malformed event on unchanged, so that the replica reports the error
			event = binlog.AppendEvent(nil, o.header, rewritten, 0)
		}
	}
	return o.out(event)
}

func (o *ColumnOmitter) noteMap(id uint64, body []byte) {
	signature := body[rowsHeadEnd-binlog.HeaderSize:]
	m, known := o.known[string(signature)]
	if !known {
		if t, err := parseTable(body); err == nil && t.Named && t.key == nil {
			m = &omission{table: t}
		}
		if o.size+len(signature) > maxKnownMaps {
			o.Forget()
		}
		o.known[string(signature)], o.size = m, o.size+len(signature)
	}
	delete(o.mapped, id)
	if m != nil {
		o.mapped[id] = m
	}
}

// rewrite returns the body of an UPDATE or DELETE event with the omitted columns removed from its
// before images. parseRows documents the layout.
func (m *omission) rewrite(kind binlog.Type, body []byte) ([]byte, bool) {
	t, c := m.table, wire.Cursor{Rest: body}
	consumed := func(from []byte) []byte { return from[:len(from)-len(c.Rest)] }
	c.Bytes(rowsHeadEnd - binlog.HeaderSize)
	c.Bytes(int(c.U16()) - 2)
	if c.Lenenc() != uint64(len(t.Columns)) || c.Bad {
		return nil, false
	}
	out := slices.Clone(consumed(body))
	before := bitmap(c.Bytes((len(t.Columns) + 7) / 8))
	for i := range t.Columns {
		out = appendBit(out, i, before.has(i) && !slices.Contains(m.omitted, i))
	}
	var after bitmap
	if kind != binlog.DeleteRows {
		after = c.Bytes(len(before))
		out = append(out, after...)
	}
	var image Image
	for rest := c.Rest; !c.Bad && len(rest) > 0; rest = c.Rest {
		image = t.readImage(image[:0], &c, before, false)
		for _, i := range m.omitted {
			image[i] = Cell{}
		}
		out = t.appendImage(out, image)
		from := c.Rest
		if after != nil && !c.Bad {
			image = t.readImage(image[:0], &c, after, kind == binlog.PartialUpdateRows)
			out = append(out, consumed(from)...)
		}
		c.Bad = c.Bad || len(c.Rest) == len(rest)
	}
	return out, !c.Bad
}
