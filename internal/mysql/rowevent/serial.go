package rowevent

import (
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
)

// SerialDetector recognizes transactions that a replica must not apply in parallel with others:
//
//   - Transactions that update or delete rows in a table without a key. The replica scans the table or
//     an index range to find the rows.
//   - Transactions on a table with an FTS_DOC_ID column. InnoDB compares each new ID with the last
//     committed ID.
//
// The zero value is ready to use.
type SerialDetector struct{ tables tableTraits }

// MustRunSerially reports whether a transaction must be applied serially, given the events after
// its GTID event. To be safe, it also reports true if the events are incomplete or malformed, or if
// a table map does not show whether its table has a key.
func (d *SerialDetector) MustRunSerially(events []byte) bool {
	var keyless []uint64
	last := binlog.Type(0)
	for event, err := range binlog.Events(binlog.Uncompressed(events)) {
		if err != nil || event.Type() == binlog.TransactionPayload {
			return true
		}
		last = event.Type()
		if m, ok := ReadMapHead(event); ok {
			traits := d.tables.of(event)
			if traits.documentID {
				return true
			}
			if traits.table == nil || traits.table.key == nil {
				keyless = append(keyless, m.ID)
			}
		}
		if r, ok := readRowsHead(event); ok && event.Type() != binlog.WriteRows && slices.Contains(keyless, r.table) {
			return true
		}
	}
	return last != binlog.XID && last != binlog.Query && last != binlog.XAPrepare
}

// traits are the properties of a table that determine whether this package may rewrite or merge the
// table's row events, and whether a replica may apply them in parallel.
type traits struct {
	table      *Table // nil if the map cannot be read
	documentID bool   // the table has an FTS_DOC_ID column
}

// tableTraits caches the traits of each table map, so that the map is parsed only once.
type tableTraits struct {
	known map[string]traits // keyed by the table map's bytes after its ID and flags
	size  int               // total size of the keys, in bytes
}

func (c *tableTraits) of(tableMap binlog.Event) traits {
	signature := tableMap[rowsHeadEnd : len(tableMap)-binlog.ChecksumSize]
	found, known := c.known[string(signature)]
	if known {
		return found
	}
	if c.size += len(signature); c.known == nil || c.size > maxKnownMaps {
		c.known, c.size = map[string]traits{}, len(signature)
	}
	if t, err := parseTable(tableMap.Body()); err == nil {
		found = traits{table: t, documentID: slices.ContainsFunc(t.Columns, isDocumentID)}
	}
	c.known[string(signature)] = found
	return found
}
