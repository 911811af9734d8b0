package queryevent

import (
	"bytes"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/ddl"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
)

// IsStatement reports whether the transaction that begins with events is a statement, rather than
// row changes between BEGIN and COMMIT or an XA transaction. A truncated query event counts as a
// statement.
func IsStatement(events []byte) bool {
	body, truncated := leadingQuery(events)
	if truncated {
		return true
	}
	text := queryBytes(body)
	return text != nil && !bytes.EqualFold(text, []byte("BEGIN")) && !bytes.HasPrefix(text, []byte("XA "))
}

// ChangesNothing reports whether a statement that a read-only server has written into its
// binary log changes no data.
func ChangesNothing(text string) bool {
	s := sqltext.Head(text, queryStatus{}.mode(), 2)
	return s.Is(0, "flush", "analyze", "optimize", "repair", "check") || s.Is(0, "create", "drop") && s.Is(1, "temporary")
}

// DDLOf is Query.DDL for the transaction that begins with events. It returns the zero value if the
// transaction does not begin with a statement.
func DDLOf(events []byte) ddl.Statement {
	q, _ := Parse(binlog.AfterGTID(events))
	return q.DDL()
}

// DDL describes the statement as ddl.ParseText does. All object names are in UTF-8 and have a schema.
func (q Query) DDL() ddl.Statement {
	d := ddl.ParseText(q.Text, q.Mode)
	d.Resolve(q.Schema, q.ToUTF8)
	return d
}
