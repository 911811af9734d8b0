package binlogserver

import (
	"bytes"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
)

// withoutGrantor returns the events of a transaction in a form that readers can execute. The server
// logs the grantor of a global GRANT (GRANT ... AS account WITH ROLE ...). For the first accounts
// of a cluster, the grantor is the agent's account. That account is not in the log, so a replica
// would stop at the statement. The clause is overwritten with spaces, so that no position changes.
//
// b must start at the beginning of the transaction. It is not modified.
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
