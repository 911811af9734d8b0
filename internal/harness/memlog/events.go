package memlog

import (
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
)

// Events returns the events of a transaction that begins at a position of a binary log. Those after the
// GTID event have the given sizes and no meaning, except that the last one is a commit.
func Events(gno int64, pos uint32, sizes ...int) [][]byte {
	total := 0
	for _, size := range sizes {
		total += size
	}
	tx := binlog.Transaction{GTID: GTID(gno), Length: uint64(total)}
	head := binlog.AppendGTID(nil, tx, 1, time.Unix(1, 0), pos)
	for tx.Length != uint64(len(head)+total) { // the length includes the GTID event, which contains it
		tx.Length = uint64(len(head) + total)
		head = binlog.AppendGTID(nil, tx, 1, time.Unix(1, 0), pos)
	}
	events := [][]byte{head}
	pos += uint32(len(head))
	for i, size := range sizes {
		h := binlog.Header{Type: binlog.WriteRows, ServerID: 1}
		if i == len(sizes)-1 {
			h.Type = binlog.XID
		}
		body := make([]byte, size-binlog.HeaderSize-binlog.ChecksumSize)
		events = append(events, binlog.AppendEvent(nil, h, body, pos))
		pos += uint32(size)
	}
	return events
}
