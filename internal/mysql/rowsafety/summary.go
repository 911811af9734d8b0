package rowsafety

import (
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// Summary describes what one statement does itself, without the programs that it runs. A name has
// no schema unless the statement qualifies it.
type Summary struct {
	Changes []Change
	Calls   []table.Name // routines and built-in functions
	// Joins is set if the statement may change several tables, so that CheckJoins applies.
	Joins bool
}

// Change is a possible modification of a table's rows.
type Change struct {
	Table table.Name
	Event string // "insert", "update" or "delete"
}

// Summarize describes a statement or a condition.
func Summarize(tokens sqltext.Tokens) (summary Summary) {
	s := syntax.ParseBody(tokens)
	changed := writtenBy(s)
	if s.Unknown && s.DDL == nil { // it may be several statements of a body that cannot be read
		changed = s.MayChange()
	}
	for _, c := range changesOf(changed, "") {
		summary.Changes = append(summary.Changes, Change{c.table, c.event})
	}
	for call := range s.MayCall() {
		n := ofRoutine(qualified(call.Name, ""))
		summary.Calls = append(summary.Calls, n)
	}
	summary.Changes, summary.Calls = distinct(summary.Changes), distinct(summary.Calls)
	summary.Joins = len(changed) > 1
	return summary
}

// writtenBy returns the tables that a statement may change if it is a write, and otherwise nothing.
func writtenBy(s *syntax.Statement) []syntax.Table {
	if s.IsWrite() || s.Begins("with") { // the verb may follow a WITH clause that cannot be read
		return s.MayChange()
	}
	return nil
}
