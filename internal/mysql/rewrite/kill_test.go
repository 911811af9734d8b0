package rewrite

import "testing"

func TestKillStatementIsParsed(t *testing.T) {
	for _, c := range []struct {
		text   string
		number uint32
		query  bool
	}{
		{"KILL 57", 57, false},
		{"/* ApplicationName=x */ kill\tquery 57 ;", 57, true},
		{"KILL CONNECTION 4294967295", 4294967295, false},
		{"KILL 57; SELECT 1", 0, false},
		{"KILL 4294967296", 0, false},
		{"KILL -1", 0, false},
		{"KILL '57'", 0, false},
		{"KILL CONNECTION_ID()", 0, false},
		{"KILL QUERY", 0, false},
		{"KILL 57 + 1", 0, false},
		{"SELECT 57", 0, false},
		{"", 0, false},
	} {
		number, query, ok := Kill(c.text)
		if ok != (c.number != 0) || ok && (number != c.number || query != c.query) {
			t.Errorf("%q: %d, %v, %v", c.text, number, query, ok)
		}
	}
}
