package rowevent

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/maphash"
	"iter"
	"math"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

const (
	// minIdentical is the number of identical rows that always fit into one DELETE event. More
	// identical rows can be spread over several events; see netChange.deletions.
	minIdentical = 100
	// insertEventSize is the size in bytes at which an INSERT event is closed and a new one is
	// started.
	insertEventSize = 64 << 10
)

// errStopRows ends parseRows early.
var errStopRows = errors.New("stop reading rows")

// netChange is the net effect of row events on a table without a key. The table is treated as a
// multiset of rows.
type netChange struct {
	id    uint64
	table *Table
	store *imageStore
	scans int // number of events for which the replica must scan the table

	header binlog.Header // header of the last event added
	flags  uint16        // flags of the last event added
	rows   []netRow      // in the order of the log
}

// netRow is a complete row image, with the net number of copies that are added to the table. The
// number is negative for deletions.
type netRow struct {
	image imageRef
	delta int32
}

func (n *netChange) each(kind binlog.Type, body []byte, f func(*RawChange) error) error {
	return parseRows(kind, body, map[uint64]*Table{n.id: n.table}, f)
}

// add adds the rows of an event to the net change, which is the combined effect of a statement's
// events on one table. If any row image is incomplete, it adds nothing and reports false.
func (n *netChange) add(kind binlog.Type, body []byte) bool {
	var scratch []byte
	old := len(n.rows)
	count := func(m Image, delta int32) bool {
		if slices.ContainsFunc(m, func(c Cell) bool { return c.State == Absent || c.State == Diff }) {
			return false
		}
		if m != nil { // re-encode the image, which clears the unused bits of its NULL bitmap
			scratch = n.table.appendImage(scratch[:0], m)
			n.rows = append(n.rows, netRow{n.store.add(scratch), delta})
		}
		return true
	}
	err := n.each(kind, body, func(c *RawChange) error {
		c.completeAfter()
		if !count(c.Before, -1) || !count(c.After, 1) {
			return errStopRows
		}
		return nil
	})
	if err != nil {
		n.rows = n.rows[:old]
	}
	return len(n.rows) > old
}

// combine merges equal row images. Each image has a delta: the number of rows inserted minus the
// number deleted. The first of the equal images gets the sum of their deltas, and the others get
// zero.
func (n *netChange) combine() {
	seed := maphash.MakeSeed()
	slots := make([]int32, 2*len(n.rows)) // hash table; a slot holds an index into rows plus one, or 0 if empty
	for i := range n.rows {
		r := &n.rows[i]
		image := n.store.get(r.image)
		at := maphash.Bytes(seed, image) % uint64(len(slots))
		for slots[at] != 0 && !bytes.Equal(image, n.store.get(n.rows[slots[at]-1].image)) {
			at = (at + 1) % uint64(len(slots))
		}
		if slots[at] == 0 {
			slots[at] = int32(i + 1)
			continue
		}
		n.rows[slots[at]-1].delta += r.delta
		r.delta = 0
	}
}

// netEvent is a row event that is yet to be written.
type netEvent struct {
	kind   binlog.Type
	images []imageRef
}

// flush writes the net change as row events, and then clears the net change. If the parameter end
// is true, the last event gets the end-of-statement flag.
func (n *netChange) flush(out func([]byte) error, end bool) error {
	n.combine()
	events := append(n.deletions(), n.insertions()...)
	if len(events) == 0 && end {
		// The statement's changes have canceled each other out, but a row event is still needed to
		// carry the end-of-statement flag. Write two events for the statement's last row that
		// cancel each other out too. If the statement inserted that row, delete and reinsert the
		// row. If the statement deleted the row, insert it and delete it again.
		last := []imageRef{n.rows[len(n.rows)-1].image}
		events = []netEvent{{binlog.DeleteRows, last}, {binlog.WriteRows, last}}
		if n.header.Type == binlog.DeleteRows {
			slices.Reverse(events)
		}
	}
	for i, e := range events {
		h, flags := n.header, n.flags&^rowsEnd|rowsNoForeignKeys
		h.Type = e.kind
		if end && i == len(events)-1 {
			flags |= rowsEnd
		}
		if err := binlog.StreamEvent(out, h, n.body(flags, e.images)); err != nil {
			return err
		}
	}
	n.rows, n.scans = nil, 0
	return nil
}

// deletions returns the DELETE events of the net change. It returns a single event, unless many of
// the rows are identical.
//
// The number of events is a trade-off. Each extra event costs the replica a table scan. However,
// many identical rows in one event are expensive too: for each matching row in the table, the
// replica iterates over all identical rows in the event. Each step of that iteration costs about a
// sixteenth as much as scanning a row. For d identical rows, the total cost is therefore lowest
// with 4√d rows per event.
func (n *netChange) deletions() (events []netEvent) {
	for _, r := range n.rows {
		if r.delta >= 0 {
			continue
		}
		perEvent := max(minIdentical, int(4*math.Sqrt(float64(-r.delta))))
		for i := range int(-r.delta) {
			if i/perEvent == len(events) {
				events = append(events, netEvent{kind: binlog.DeleteRows})
			}
			e := &events[i/perEvent]
			e.images = append(e.images, r.image)
		}
	}
	return events
}

func (n *netChange) insertions() (events []netEvent) {
	size := insertEventSize
	for _, r := range n.rows {
		for range r.delta {
			if size >= insertEventSize {
				events, size = append(events, netEvent{kind: binlog.WriteRows}), 0
			}
			e := &events[len(events)-1]
			e.images, size = append(e.images, r.image), size+len(n.store.get(r.image))
		}
	}
	return events
}

// body returns the parts of the body of a row event; parseRows documents the layout.
func (n *netChange) body(flags uint16, images []imageRef) iter.Seq[[]byte] {
	le := binary.LittleEndian
	b := le.AppendUint16(le.AppendUint64(nil, n.id)[:6], flags)
	b = wire.AppendLenenc(le.AppendUint16(b, 2), uint64(len(n.table.Columns)))
	for i := range n.table.Columns {
		b = appendBit(b, i, true)
	}
	return func(yield func([]byte) bool) {
		for more, i := yield(b), 0; more && i < len(images); i++ {
			more = yield(n.store.get(images[i]))
		}
	}
}
