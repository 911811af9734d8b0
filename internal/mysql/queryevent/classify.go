package queryevent

import (
	"bytes"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
)

// IsStatement reports whether the transaction that begins with events is a statement, rather than
// row changes between BEGIN and COMMIT or an XA transaction. A truncated query event counts as a
// statement.
func IsStatement(events []byte) bool {
	h, err := binlog.ParseHeader(events)
	if err != nil || int(h.Size) > len(events) {
		return false
	}
	events = events[h.Size:]
	if h, err = binlog.ParseHeader(events); err != nil || h.Type != binlog.Query || h.Size < binlog.HeaderSize+binlog.ChecksumSize {
		return false
	}
	if int(h.Size) > len(events) {
		return true
	}
	text := queryBytes(events[binlog.HeaderSize : h.Size-binlog.ChecksumSize])
	return text != nil && !bytes.EqualFold(text, []byte("BEGIN")) && !bytes.HasPrefix(text, []byte("XA "))
}

// ChangesNothing reports whether a statement that a read-only server has written into its
// binary log changes no data.
func ChangesNothing(text string) bool {
	s := sqltext.Head(text, queryStatus{}.mode(), 2)
	return s.Is(0, "flush", "analyze", "optimize", "repair", "check") || s.Is(0, "create", "drop") && s.Is(1, "temporary")
}

// MayAlter reports whether the transaction that begins with events may be an ALTER statement. It is
// called for every transaction, so it checks first for BEGIN, the usual case.
func MayAlter(events []byte) bool {
	h, err := binlog.ParseHeader(events)
	if err != nil || int(h.Size) > len(events) || h.Type != binlog.GTID && h.Type != binlog.GTIDTagged {
		return false
	}
	events = events[h.Size:]
	h, err = binlog.ParseHeader(events)
	if err != nil || h.Type != binlog.Query || int(h.Size) > len(events) || h.Size < binlog.HeaderSize+binlog.ChecksumSize {
		return false
	}
	text := queryBytes(events[binlog.HeaderSize : h.Size-binlog.ChecksumSize])
	if bytes.HasPrefix(text, []byte("BEGIN")) {
		return false
	}
	return sqltext.Head(string(text), queryStatus{}.mode(), 1).Is(0, "alter")
}
