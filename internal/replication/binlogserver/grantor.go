package binlogserver

import (
	"bytes"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
)

// withoutGrantor removes the clause "AS account WITH ROLE ..." from a logged GRANT, if the clause
// names the PhxSQL agent's account. mysqld adds this clause when it logs a global GRANT, and the
// agent grants the privileges of a cluster's first accounts. An external replica would stop at the
// clause, because the agent's account does not exist there: no statement in the log creates it. The
// clause is overwritten with spaces, so that binary log positions do not change.
//
// The slice b must start at the beginning of the transaction. It is not modified.
func withoutGrantor(b []byte, agent string) []byte {
	return editGrant(b, func(text string) string {
		if from := strings.LastIndex(text, " AS '"+agent+"'@"); from >= 0 {
			return text[:from]
		}
		return text
	})
}

// newPrivileges are the privileges that a cluster administrator holds, but that do not exist in
// MySQL 8.0.
var newPrivileges = []string{"ALLOW_NONEXISTENT_DEFINER", "FLUSH_PRIVILEGES", "SET_ANY_DEFINER"}

// withNewPrivilegesInComment rewrites a global GRANT for Debezium versions before 3.3, which fail
// at any privilege that they do not know. A plain MySQL server does not cause this failure, because
// it logs GRANT ALL with the keyword ALL. The cluster, however, logs the full list of privileges.
//
// The function moves the privileges that MySQL 8.0 lacks (newPrivileges) into an executable
// comment, as in GRANT SELECT/*!,SET_ANY_DEFINER*/ ON ... Debezium skips the comment, whereas a
// replica executes it. The statement must not grow, so the spaces between the privileges are
// removed.
//
// The slice b must start at the beginning of the transaction. It is not modified.
func withNewPrivilegesInComment(b []byte) []byte {
	return editGrant(b, func(text string) string {
		privileges := rewrite.GlobalPrivileges(text)
		list := strings.Join(privileges, ",")
		if strings.ContainsAny(list, "/(") {
			return text
		}
		var known, hidden []string
		for _, name := range privileges {
			if name = strings.TrimSpace(name); slices.Contains(newPrivileges, name) {
				hidden = append(hidden, name)
			} else {
				known = append(known, name)
			}
		}
		if len(known) == 0 || len(hidden) == 0 {
			return text
		}
		return "GRANT " + strings.Join(known, ",") + "/*!," + strings.Join(hidden, ",") + "*/" + text[len("GRANT "+list):]
	})
}

// editGrant returns the events of a transaction after passing its GRANT statement through the edit
// function. The event must keep its size. A shorter result is therefore padded with spaces, and a
// longer result is ignored.
func editGrant(b []byte, edit func(text string) string) []byte {
	rest := binlog.AfterGTID(b)
	event, ok := queryevent.First(rest)
	if !ok {
		return b
	}
	_, text := queryevent.SplitBody(event.Body())
	if !bytes.HasPrefix(text, []byte("GRANT ")) || !binlog.Verify(event) {
		return b
	}
	edited := edit(string(text))
	if len(edited) > len(text) {
		return b
	}
	b = bytes.Clone(b)
	event = b[len(b)-len(rest):][:len(event)]
	_, text = queryevent.SplitBody(event.Body())
	copy(text, edited+strings.Repeat(" ", len(text)-len(edited)))
	event.UpdateChecksum()
	return b
}
