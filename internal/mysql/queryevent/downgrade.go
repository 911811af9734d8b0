package queryevent

import (
	"encoding/binary"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
)

// statusDatabaseCollation is the status variable with collation_database, a u16.
const statusDatabaseCollation = 8

// MapCollations replaces, in place, the collation IDs of the client, connection, server and database in
// a query event. The event may be truncated after its status variables. Its checksum is not updated.
func MapCollations(event []byte, with func(id uint16) uint16) {
	le := binary.LittleEndian
	if len(event) < binlog.HeaderSize+queryFixed {
		return
	}
	body := event[binlog.HeaderSize:]
	b := body[queryFixed:min(len(body), queryFixed+int(le.Uint16(body[11:])))]
	for len(b) > 0 {
		n := statusSize(b)
		if n == 0 || n > len(b) {
			return
		}
		if b[0] == statusCharset || b[0] == statusDatabaseCollation {
			for at := 1; at < n; at += 2 {
				le.PutUint16(b[at:], with(le.Uint16(b[at:])))
			}
		}
		b = b[n:]
	}
}

// maxPadding is below the size limit for status variables of every server version.
const maxPadding = 2048

// AppendNoOp appends BEGIN and COMMIT events that together have the size, time and server ID in h. It
// reports false if no such events exist.
func AppendNoOp(b []byte, h binlog.Header) ([]byte, bool) {
	const overhead = binlog.HeaderSize + queryFixed + 1 + binlog.ChecksumSize
	padding := int(h.Size) - 2*overhead - len("BEGIN") - len("COMMIT")
	if padding < 0 || padding > maxPadding {
		return b, false
	}
	h = binlog.Header{Timestamp: h.Timestamp, Type: binlog.Query, ServerID: h.ServerID}
	begin := make([]byte, queryFixed+padding+1)
	binary.LittleEndian.PutUint16(begin[11:], uint16(padding))
	if padding > 0 {
		begin[queryFixed] = 0xff // a server ignores the status variables starting at the first unknown one
	}
	b = binlog.AppendEvent(b, h, append(begin, "BEGIN"...), 0)
	return binlog.AppendEvent(b, h, append(make([]byte, queryFixed+1), "COMMIT"...), 0), true
}
