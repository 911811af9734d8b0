package rowevent

import (
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// RewriteCascades rewrites the events of a complete transaction, excluding its GTID event, so that
// replicas accept them. It returns false if they should be sent unchanged. See cascadeRewriter and
// DeleteMarker.
func RewriteCascades(events []byte) ([]byte, bool) {
	events = binlog.Uncompressed(events)
	rewritten, ok := rewriteStatements(events)
	if ok {
		events = rewritten
	}
	events, marked := new(DeleteMarker).Mark(events)
	return events, ok || marked
}

func rewriteStatements(events []byte) ([]byte, bool) {
	if !mayNeedRewrite(events) {
		return nil, false
	}
	rewritten := make([]byte, 0, len(events))
	m := cascadeRewriter{out: func(b []byte) error { rewritten = append(rewritten, b...); return nil }}
	err := m.write(events) // the replica reports any damage
	return rewritten, err == nil && m.changed && m.held == nil && !m.split.Inside()
}

// mayNeedRewrite reports whether a statement logs its cascades and either changes several tables or
// deletes rows. It is called for every transaction.
func mayNeedRewrite(events []byte) bool {
	first := uint64(0) // the table of the statement's first rows
	for event, err := range binlog.Events(events) {
		if err != nil {
			return false
		}
		if r, ok := readRowsHead(event); ok {
			switch {
			case r.flags&rowsCascades == 0:
				return false
			case first != 0 && first != r.table, event.Type() == binlog.DeleteRows:
				return true
			case r.flags&rowsEnd != 0:
				first = 0
			default:
				first = r.table
			}
		}
	}
	return false
}

// rowsHead holds the first fields of the body of a row event.
type rowsHead struct {
	table uint64
	flags uint16
}

const rowsHeadEnd = binlog.HeaderSize + 8

// readRowsHead reports false for an event of another type, or one that is truncated.
func readRowsHead(event binlog.Event) (rowsHead, bool) {
	if event.Type().IsRows() {
		c := wire.Cursor{Rest: event[binlog.HeaderSize:]}
		return rowsHead{table: readTableID(&c), flags: c.U16()}, len(event) >= rowsHeadEnd+binlog.ChecksumSize
	}
	return rowsHead{}, false
}
