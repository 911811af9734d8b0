package relay

import "github.com/phxsql/phxsql/internal/mysql/binlog"

// maxRewriteSize is the size limit, in bytes, for buffering a chunked transaction in memory to
// rewrite its cascades. A larger one only passes through rowevent.DeleteMarker.
const maxRewriteSize = 16 << 20

// rewriteCascades rewrites the foreign key cascades of a complete transaction so that a replica can
// apply them.
func (d *dump) rewriteCascades(events []byte) []byte {
	gtidEvent, rest, err := binlog.CutGTID(events)
	if err != nil || d.s.o.RewriteCascades == nil {
		return events // write reports malformed events
	}
	others, ok := d.s.o.RewriteCascades(rest)
	if !ok {
		return events
	}
	b, ok := binlog.AppendWithLength(nil, gtidEvent, len(others))
	if !ok {
		// A tagged GTID event keeps its original length field. Replicas detect the end of the
		// transaction from its events.
		b = append(b, gtidEvent...)
	}
	return append(b, others...)
}
