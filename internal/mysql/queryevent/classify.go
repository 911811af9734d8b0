package queryevent

import (
	"bytes"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
)

// IsStatement reports whether the events of a transaction, of which at least the
// second is there, are those of a statement: anything but rows between BEGIN and
// COMMIT, or XA.
func IsStatement(events []byte) bool {
	h, err := binlog.ParseHeader(events)
	if err != nil || int(h.Size) > len(events) {
		return false
	}
	sql, ok := SQL(events[h.Size:])
	return ok && !strings.EqualFold(sql, "BEGIN") && !strings.HasPrefix(sql, "XA ")
}

// ChangesNothing reports whether a statement that a read-only server has written into its
// binary log changes no data.
func ChangesNothing(text string) bool {
	l := lexer{rest: text}
	switch l.next(); {
	case l.is("FLUSH"), l.is("ANALYZE"), l.is("OPTIMIZE"), l.is("REPAIR"), l.is("CHECK"):
		return true
	case l.is("CREATE"), l.is("DROP"):
		l.next()
		return l.is("TEMPORARY")
	}
	return false
}

// maxAlterHead is how much of a statement is searched for its verb: comments may stand
// before it.
const maxAlterHead = 512

// MayAlter reports whether the transaction that begins with events may be an ALTER
// statement. It is asked of every transaction, and nearly all of them begin with BEGIN.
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
	for text = text[:min(len(text), maxAlterHead)]; len(text) >= 5; text = text[1:] {
		if text[0]|0x20 == 'a' && bytes.EqualFold(text[:5], []byte("alter")) {
			return true
		}
	}
	return false
}
