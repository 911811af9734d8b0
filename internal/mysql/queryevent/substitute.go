package queryevent

import (
	"bytes"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
)

// AppendSubstitute appends a replacement for the query event with header h. The new event has the
// original's time, server ID and size, and no session settings. Its text is padded or truncated to
// fit, so a text that may be too long must end in a comment.
func AppendSubstitute(b []byte, h binlog.Header, text string) []byte {
	body := bytes.Repeat([]byte{' '}, int(h.Size)-binlog.HeaderSize-binlog.ChecksumSize)
	clear(body[:queryFixed+1]) // no status variables and no default schema
	copy(body[queryFixed+1:], text)
	return binlog.AppendEvent(b, binlog.Header{Timestamp: h.Timestamp, Type: binlog.Query, ServerID: h.ServerID}, body, 0)
}
