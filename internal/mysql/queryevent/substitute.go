package queryevent

import (
	"bytes"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
)

// AppendSubstitute appends a replacement for the query event with header h. The new event has the
// original's time, server ID and size, and no session settings. The text is padded with spaces or
// truncated to fit that size. A text that might be too long must therefore end in an SQL comment,
// which can be truncated safely.
func AppendSubstitute(b []byte, h binlog.Header, text string) []byte {
	body := bytes.Repeat([]byte{' '}, int(h.Size)-binlog.HeaderSize-binlog.ChecksumSize)
	clear(body[:queryFixed+1]) // no status variables and no default schema
	copy(body[queryFixed+1:], text)
	return binlog.AppendEvent(b, binlog.Header{Timestamp: h.Timestamp, Type: binlog.Query, ServerID: h.ServerID}, body, 0)
}
