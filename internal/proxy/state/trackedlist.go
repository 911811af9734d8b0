package state

import "github.com/phxsql/phxsql/internal/proxy/statement"

// minQuietResults is the number of results without a changed variable after which a session's list
// of tracked variables is shortened. By then, the list has cost about as much as one statement.
const minQuietResults = 32

// shortenTrackedList saves CPU time on the server. While all variables are tracked, the server
// keeps a list of every variable that it has reported. It sorts that list for each OK packet,
// because statement_id changes with each statement. Assigning session_track_system_variables
// empties the list.
//
// The assignment must not change what the client's next statement reads. It is therefore made only
// outside a transaction, and after a statement such as COMMIT, which has left the same ROW_COUNT()
// and warnings as a SET. It would also replace the last trace or profile of a session that records them.
func (c *Command) shortenTrackedList(server server) error {
	s := c.session
	t, last := &s.trackers, &s.last
	switch {
	case !t.longList, t.quietResults < minQuietResults, len(c.Analysis.Statements) == 0:
		return nil
	case !t.enabled, t.refused, t.pending, t.outdated(), s.tx.open(), s.tx.lossPending, s.tx.characteristics != "":
		return nil
	case last.rowCount != 0, last.warnings != 0, last.unknown&(statement.ReadsRowCount|statement.ReadsDiagnostics) != 0,
		last.pendingFoundRows, last.ranOnFollower:
		return nil
	}
	t.longList = false
	for _, name := range []string{"optimizer_trace", "profiling"} {
		if _, assigned := s.settings.get(name); assigned {
			return nil
		}
	}
	return UnlessRefused(server.exec("SET " + trackVariables + " = '*'"))
}
