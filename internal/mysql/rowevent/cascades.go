package rowevent

import (
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// mapReferenced is a table map flag. It is set if the statement may change the parent table of a
// foreign key.
const mapReferenced = 0x02

// MarkReferenced marks a valid table map as that of a statement that may change the parent table of
// a foreign key. Followers then keep any cascades that they must execute themselves.
func MarkReferenced(tableMap binlog.Event) {
	tableMap[rowsFlagsAt] |= mapReferenced
	tableMap.UpdateChecksum()
}

// RewriteCascades corrects the row events that MySQL logs for foreign key cascades, so that
// replicas accept them. The input is a complete transaction without its GTID event. The second
// result is false if the events should be sent unchanged. cascadeRewriter and DeleteMarker describe
// the corrections.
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
	err := m.write(events) // after an error, the events are sent unchanged, and the replica reports the error
	return rewritten, err == nil && m.changed && m.held == nil && !m.split.Inside()
}

// mayNeedRewrite quickly rules out the transactions that a cascadeRewriter would not change. It
// must be cheap, because it runs for every transaction. It reports true if any statement changes
// several tables, or deletes rows that a foreign key cascade could delete a second time. It reports
// false if the master does not log the rows that cascades change, as is the case before MySQL 9.6.
func mayNeedRewrite(events []byte) bool {
	first := uint64(0)         // table ID of the current statement's first row event
	maps, isolated := 0, false // isolated: the statement maps only one table, and no foreign key references that table
	for event, err := range binlog.Events(events) {
		if err != nil {
			return false
		}
		if event.Type() == binlog.TableMap {
			maps++
			isolated = maps == 1 && len(event) > rowsFlagsAt && event[rowsFlagsAt]&mapReferenced == 0
		} else if r, ok := readRowsHead(event); ok {
			switch {
			case r.flags&rowsCascades == 0:
				return false
			case first != 0 && first != r.table, event.Type() == binlog.DeleteRows && !isolated:
				return true
			case r.flags&rowsEnd != 0:
				first = 0
				maps = 0
				isolated = false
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

// readRowsHead parses the table ID and flags of a row event. It reports false if the event is
// truncated or is not a row event.
func readRowsHead(event binlog.Event) (rowsHead, bool) {
	if event.Type().IsRows() {
		c := wire.Cursor{Rest: event[binlog.HeaderSize:]}
		return rowsHead{table: readTableID(&c), flags: c.U16()}, len(event) >= rowsHeadEnd+binlog.ChecksumSize
	}
	return rowsHead{}, false
}
