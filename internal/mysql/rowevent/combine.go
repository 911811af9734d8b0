package rowevent

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
)

// mergedEvent is a row event of a merged statement.
type mergedEvent struct {
	binlog.Event
	flags uint16 // the flags that the event gets; see mergedFlags
	table *Table
	group int // equal for all events of one table
}

// appendCombined appends the row events of one merged statement to b. To save work on the replica,
// consecutive events of the same kind and table become one event with many rows. If foreign keys are
// neither checked nor cascaded, the tables are independent of each other. The slice, which must not
// be empty, is then first sorted by table. The changes of each table keep their order.
//
// The changes themselves are never altered. In particular, a deletion and an insertion of the same
// key do not become an update, because InnoDB does not always update a multi-valued index correctly.
func appendCombined(b []byte, events []mergedEvent) []byte {
	independent := !slices.ContainsFunc(events, func(e mergedEvent) bool { return e.flags != events[0].flags|rowsNoForeignKeys })
	if independent {
		slices.SortStableFunc(events, func(a, b mergedEvent) int { return cmp.Compare(a.group, b.group) })
	}
	open := -1 // offset in b of the last event, which has no checksum yet
	for _, e := range events {
		prefix := e.table.rowsPrefix(e.Type(), e.Body())
		if open >= 0 && continues(b[open:], e, prefix) {
			b = append(b, e.Body()[len(prefix):]...)
			continue
		}
		if open >= 0 {
			b = finishEvent(b, open)
		}
		open = len(b)
		b = append(b, e.Event[:len(e.Event)-binlog.ChecksumSize]...)
		binary.LittleEndian.PutUint16(b[open+rowsFlagsAt:], e.flags)
	}
	b[open+rowsFlagsAt] |= rowsEnd
	return finishEvent(b, open)
}

// continues reports whether the rows of e can be appended to the open event. The two events must
// have the same timestamp, type, table ID, flags, extra data and column bitmaps. An event without
// any row data stays separate: it inserts one row of default values.
func continues(open []byte, e mergedEvent, prefix []byte) bool {
	const timeAndType = 5
	return len(prefix) < len(e.Body()) && bytes.Equal(open[:timeAndType], e.Event[:timeAndType]) &&
		bytes.Equal(open[binlog.HeaderSize:rowsFlagsAt], e.Event[binlog.HeaderSize:rowsFlagsAt]) &&
		binary.LittleEndian.Uint16(open[rowsFlagsAt:]) == e.flags &&
		bytes.HasPrefix(open[rowsHeadEnd:], prefix[rowsHeadEnd-binlog.HeaderSize:])
}

// finishEvent sets the size and the checksum of the event that begins at the given offset of b.
func finishEvent(b []byte, start int) []byte {
	b = append(b, make([]byte, binlog.ChecksumSize)...)
	binary.LittleEndian.PutUint32(b[start+9:], uint32(len(b)-start))
	binlog.Event(b[start:]).UpdateChecksum()
	return b
}
