package relay

import "github.com/phxsql/phxsql/internal/mysql/binlog"

// maxRewriteSize limits the size, in bytes, of a transaction whose foreign key cascades are
// rewritten for the replica. Rewriting needs the whole transaction in memory, even if it spans
// several log entries. A larger transaction is streamed, and only the flags of its row events are
// corrected; see rowevent.DeleteMarker.
const maxRewriteSize = 16 << 20

// rewriteCascades rewrites the foreign key cascades of a complete transaction so that a replica can
// apply them.
func (d *dump) rewriteCascades(events []byte) []byte {
	gtidEvent, rest, err := binlog.CutGTID(events)
	if err != nil || d.s.o.RewriteCascades == nil {
		return events // leave malformed events unchanged; writing them reports the error
	}
	others, ok := d.s.o.RewriteCascades(rest)
	if !ok {
		return events
	}
	b, ok := binlog.AppendWithLength(nil, gtidEvent, len(others))
	if !ok {
		return events
	}
	return append(b, others...)
}
