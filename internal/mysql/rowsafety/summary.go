package rowsafety

import (
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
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
func Summarize(s sqltext.Tokens) (summary Summary) {
	b := readBody(s, "")
	switch {
	case s.Is(0, "load"):
		into, _ := nameAt(s, s.Skip(s.Find(0, "into")+1, "table"), "")
		b.changes = []change{{table: into, event: inserts}}
		if s.Find(0, "replace") > 0 {
			b.changes = append(b.changes, change{table: into, event: deletes})
		}
	case !s.Is(0, "insert", "replace", "update", "delete", "with"): // the keywords can be privileges or foreign key actions
		b.changes = nil
	}
	for _, c := range b.changes {
		one := Change{table.Name{Schema: c.table.schema, Name: c.table.name}, c.event}
		if !slices.Contains(summary.Changes, one) {
			summary.Changes = append(summary.Changes, one)
		}
	}
	for _, n := range b.calls {
		if one := (table.Name{Schema: n.schema, Name: n.name}); !slices.Contains(summary.Calls, one) {
			summary.Calls = append(summary.Calls, one)
		}
	}
	summary.Joins = s.Is(0, "update", "delete", "with") && len(b.tables) > 1
	return summary
}
