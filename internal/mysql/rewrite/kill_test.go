package rewrite

import (
	"testing"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func TestKillStatementIsParsed(t *testing.T) {
	for _, c := range []struct {
		text, operand string
		query         bool
	}{
		{"KILL 57", "57", false},
		{"/* ApplicationName=x */ kill\tquery 57 ;", "57", true},
		{"KILL CONNECTION 4294967295", "4294967295", false},
		{"KILL '57'", "'57'", false},
		{"KILL QUERY (( @id ))", "@id", true},
		{"KILL @`a b`", "@`a b`", false},
		{"KILL 57; SELECT 1", "", false},
		{"KILL -1", "", false},
		{"KILL (57", "", false},
		{"KILL @a := 57", "", false},
		{"KILL @@pseudo_thread_id", "", false},
		{"KILL CONNECTION_ID()", "", false},
		{"KILL QUERY", "", false},
		{"KILL 57 + 1", "", false},
		{"SELECT 57", "", false},
		{"", "", false},
	} {
		operand, query, ok := Kill(ScriptOf(c.text, sqltext.Mode{}))
		if ok != (c.operand != "") || (ok && (operand != c.operand || query != c.query)) {
			t.Errorf("%q: %q, %v, %v", c.text, operand, query, ok)
		}
	}
}
