package outcome

import (
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// joinedTables returns the tables of a multi-table UPDATE or DELETE, except for those in parentheses. It returns nil
// for other statements.
func (s *Statement) joinedTables(t sqltext.Tokens) (names []table.Name) {
	start := t.SkipAny(1, statement.WriteModifiers...)
	switch {
	case len(s.Text) > maxText:
		return nil
	case t.Is(0, "delete") && t.Is(start-1, "from"):
		start = t.Find(start, "using") + 1
	case t.Is(0, "delete"):
		start = t.Find(start, "from") + 1
	case !t.Is(0, "update") || !s.Analysis.Statements[0].Joins:
		return nil
	}
	if end := t.Find(start, "set", "where"); end > 0 {
		t = t[:end]
	}
	for at := start; at > 0; at = t.Find(at, ",", "join", "straight_join") + 1 {
		if name, _ := s.tableAt(t, at); name.Name != "" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// joinResult rebuilds the response to a multi-table UPDATE or DELETE. Triggers and functions cannot change a table of
// the join. A change of any other table is theirs, unless the join has a view, so it leaves the count unknown.
func (s *Statement) joinResult(t sqltext.Tokens, joined []*Rows) (r protocol.Result, ok bool) {
	if statement.IgnoresErrors(t) || (s.FoundRows && t.Is(0, "update")) {
		return r, false
	}
	for _, rows := range joined {
		if rows.total() > 0 && !rows.direct() {
			return r, false
		}
		r.AffectedRows += rows.total()
	}
	return r, r.AffectedRows == joined[0].total()+joined[0].Elsewhere
}
