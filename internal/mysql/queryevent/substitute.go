package queryevent

import (
	"bytes"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
)

// AppendSubstitute appends a query event with the given text, as a replacement for the query event
// with header h. The new event has the original's time, server ID and size, and no session
// settings. To reach that size, the text is padded with spaces or truncated. If the text might be
// too long, it must end in an SQL comment, so that truncation removes only part of the comment.
func AppendSubstitute(b []byte, h binlog.Header, text string) []byte {
	body := bytes.Repeat([]byte{' '}, int(h.Size)-binlog.HeaderSize-binlog.ChecksumSize)
	clear(body[:queryFixed+1]) // no status variables and no default schema
	copy(body[queryFixed+1:], text)
	return binlog.AppendEvent(b, binlog.Header{Timestamp: h.Timestamp, Type: binlog.Query, ServerID: h.ServerID}, body, 0)
}
