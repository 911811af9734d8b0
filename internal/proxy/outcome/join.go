package outcome

import (
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// joinedTables returns the tables that a multi-table UPDATE or DELETE joins. It returns nil for
// other statements.
func (s *Statement) joinedTables(o *syntax.Statement) (names []table.Name) {
	if o.Unknown || (o.Kind != syntax.Update && o.Kind != syntax.Delete) || o.Main.Joined == 1 {
		return nil
	}
	for _, t := range o.Tables {
		if name := s.qualified(t); t.Block == o.Main && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// joinResult rebuilds the response to a multi-table UPDATE or DELETE. Triggers and functions cannot change a table of
// the join. A change of any other table is theirs, unless the join has a view, so it leaves the count unknown.
func (s *Statement) joinResult(o *syntax.Statement, joined []*Rows) (r protocol.Result, ok bool) {
	if o.Ignore || (s.FoundRows && o.Kind == syntax.Update) {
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
