package relay

import (
	"bytes"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
)

// maxAlterHead is how much of a statement is searched for its verb: comments may stand
// before it.
const maxAlterHead = 512

// OnAlter has f called for each transaction that counts from now on and may alter a table.
// It is called as a Listener is.
func (j *Journal) OnAlter(f func()) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.altered = f
}

// alters reports whether the transaction that begins with events may be an ALTER
// statement. It is asked of every transaction, and nearly all of them begin with BEGIN.
func alters(events []byte) bool {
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
