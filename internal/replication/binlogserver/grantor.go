package binlogserver

import (
	"bytes"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
)

// withoutGrantor removes the agent's account as the grantor from the events of a transaction. For a
// global GRANT, the server logs the grantor (GRANT ... AS account WITH ROLE ...). The first
// accounts of a cluster get their privileges from the agent's account. The log never creates that
// account, so a replica would stop at the statement. The clause is overwritten with spaces, so that
// no position changes.
//
// The slice b must start at the beginning of the transaction. It is not modified.
func withoutGrantor(b []byte, agent string) []byte {
	rest := binlog.AfterGTID(b)
	event, ok := queryevent.First(rest)
	if !ok {
		return b
	}
	_, text := queryevent.SplitBody(event.Body())
	from := bytes.LastIndex(text, []byte(" AS '"+agent+"'@"))
	if !bytes.HasPrefix(text, []byte("GRANT ")) || from < 0 || !binlog.Verify(event) {
		return b
	}
	b = bytes.Clone(b)
	event = b[len(b)-len(rest):][:len(event)]
	_, text = queryevent.SplitBody(event.Body())
	for i := from; i < len(text); i++ {
		text[i] = ' '
	}
	event.UpdateChecksum()
	return b
}
