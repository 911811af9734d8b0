package queryevent

import (
	"encoding/binary"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
)

// statusDatabaseCollation is the type of the status variable that holds collation_database, as a
// u16.
const statusDatabaseCollation = 8

// MapCollations replaces, in place, the collation IDs of the client, connection, server and
// database in a query event. The input need only extend to the end of the status variables. The
// event's checksum is not updated.
func MapCollations(event []byte, with func(id uint16) uint16) {
	le := binary.LittleEndian
	editStatus(event, func(kind byte, value []byte) {
		for at := 0; at < len(value) && (kind == statusCharset || kind == statusDatabaseCollation); at += 2 {
			le.PutUint16(value[at:], with(le.Uint16(value[at:])))
		}
	})
}

// ClearDefaultEncryption turns off default_table_encryption in a query event, in place. Like MapCollations, it needs only
// the beginning of the event, and does not update the checksum.
func ClearDefaultEncryption(event []byte) {
	editStatus(event, func(kind byte, value []byte) {
		if kind == statusDefaultEncryption {
			clear(value)
		}
	})
}

// editStatus calls edit for each status variable of a query event, up to the first that is unknown or incomplete.
func editStatus(event []byte, edit func(kind byte, value []byte)) {
	if len(event) < binlog.HeaderSize+queryFixed {
		return
	}
	body := event[binlog.HeaderSize:]
	b := body[queryFixed:min(len(body), queryFixed+int(binary.LittleEndian.Uint16(body[11:])))]
	for len(b) > 0 {
		n := statusSize(b)
		if n == 0 || n > len(b) {
			return
		}
		edit(b[0], b[1:n])
		b = b[n:]
	}
}

// maxPadding limits the padding that AppendNoOp puts in the status variables. It is below the size
// limit for status variables in every server version.
const maxPadding = 2048

// AppendNoOp appends a BEGIN and a COMMIT event, as a replacement for the event with header h. The
// new events have the original event's time and server ID. The BEGIN event is padded, so that the
// two events together are as large as the original event. AppendNoOp reports false if the original
// event is too small or too large for that.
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
		begin[queryFixed] = 0xff // an unknown variable type, so the server skips the rest of the padding
	}
	b = binlog.AppendEvent(b, h, append(begin, "BEGIN"...), 0)
	return binlog.AppendEvent(b, h, append(make([]byte, queryFixed+1), "COMMIT"...), 0), true
}
