package queryevent

import (
	"bytes"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// IsStatement reports whether a transaction consists of a single statement, such as DDL. The
// argument holds the transaction's first events. The result is false for row changes between BEGIN
// and COMMIT, and for XA transactions. A truncated query event counts as a statement.
func IsStatement(events []byte) bool {
	body, truncated := leadingQuery(events)
	if truncated {
		return true
	}
	text := queryBytes(body)
	return text != nil && !bytes.EqualFold(text, []byte("BEGIN")) && !bytes.HasPrefix(text, []byte("XA "))
}

// ChangesNothing reports whether a statement leaves the data unchanged, as FLUSH and ANALYZE do.
// Use it only for statements that a read-only server has written to its binary log.
func ChangesNothing(text string) bool {
	s := sqltext.Head(text, queryStatus{}.mode(), 4)
	if s.Match(0, "alter", "tablespace") && s.Is(3, "encryption") {
		return true // a server that starts completes an interrupted one, and logs it under a new GTID
	}
	return s.Is(0, "flush", "analyze", "optimize", "repair", "check") || (s.Is(0, "create", "drop") && s.Is(1, "temporary"))
}

// MayLockGTIDTable reports whether a statement may take an exclusive metadata lock on mysql.gtid_executed.
// ALTER TABLESPACE locks all tables of its tablespace.
func MayLockGTIDTable(text string) bool {
	s := sqltext.Head(text, queryStatus{}.mode(), 2)
	return s.Match(0, "alter", "tablespace") || strings.Contains(strings.ToLower(text), "gtid_executed")
}

// DDLOf describes the DDL statement of a transaction, given the transaction's first events; see
// Query.DDL. It returns the zero value if the transaction does not begin with a statement.
func DDLOf(events []byte) ddl.Statement {
	q, _ := Parse(binlog.AfterGTID(events))
	return q.DDL()
}

// DDL parses the statement as DDL, and returns its verb and the objects that it names. All object
// names are in UTF-8 and have a schema.
func (q Query) DDL() ddl.Statement {
	d := ddl.ParseText(q.Text, q.Mode)
	d.Resolve(q.Schema, q.ToUTF8)
	return d
}

// Change returns the definitions that the statement may change. For the zero value, which stands
// for an event that could not be read, that is all of them.
func (q Query) Change() schema.Change { return schema.ChangeOf(q.Text, q.Mode, q.Schema, q.ToUTF8) }
