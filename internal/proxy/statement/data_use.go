package statement

import (
	"github.com/phxsql/phxsql/internal/sql/builtin"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// DataUse says which version of the replicated data a statement depends on.
type DataUse uint8

// The uses of replicated data.
const (
	// UsesLatestData is for a locking read, and for each statement that is not known to belong to
	// another class.
	UsesLatestData DataUse = iota
	// UsesNoData is for a statement that shows only constants, the session or the state of its
	// server, such as SHOW PROCESSLIST.
	UsesNoData
	// UsesDefinitions is for a statement that locks no rows and may take no snapshot, such as SHOW,
	// USE, or a query of information_schema.
	UsesDefinitions
	// UsesSnapshot is for a query of a table that locks no rows. It takes no snapshot if the
	// optimizer finds that it need not read the table, as with LIMIT 0.
	UsesSnapshot
	// ShowsSnapshot is for such a query if it can return a row only by reading its table.
	ShowsSnapshot
	// TakesSnapshot is for START TRANSACTION WITH CONSISTENT SNAPSHOT.
	TakesSnapshot
)

// DataUse classifies the statement, whose tokens are t.
func (s *Statement) DataUse(t sqltext.Tokens) DataUse {
	query := s.Kind == Select || t.Is(0, "with")
	switch {
	case s.Begins && t.Find(0, "snapshot") > 0:
		return TakesSnapshot
	case s.Begins, s.Kind == ShowWarnings, s.Kind == Diagnostics, s.Kind == GetDiagnostics:
		return UsesNoData
	case (query || s.Kind == Set || showsServer(t)) && !mayReadTables(t):
		return UsesNoData
	case s.Kind == Show, s.Kind == Prepare:
		return UsesDefinitions
	case !query || locksRows(t):
		return UsesLatestData
	case returnsTableRows(t):
		return ShowsSnapshot
	case namesUserTable(t):
		return UsesSnapshot
	}
	return UsesDefinitions
}

// showsServer reports whether a statement is a SHOW of something that is not replicated.
func showsServer(t sqltext.Tokens) bool {
	subject := 1
	if t.Is(subject, "global", "session", "local", "full", "storage") {
		subject++
	}
	return t.Is(0, "show") && t.Is(subject, "variables", "status", "processlist", "engine", "engines", "plugins", "replica", "replicas",
		"slave", "master", "binary", "collation", "character", "charset")
}

// mayReadTables reports whether a statement may read a replicated table, either by its name or
// through a function that is not known to be built in.
func mayReadTables(t sqltext.Tokens) bool {
	for i, one := range t {
		switch {
		case one.Is("table", "join", "straight_join"), one.Is("from") && !isServerTable(t.From(i+1)):
			return true
		case one.IsName() && t.Is(i+1, "("):
			if traitsOf(one, t.Is(i-1, "."), builtin.Oldest).Has(builtin.Unknown | builtin.Locks) {
				return true
			}
		}
	}
	return false
}

// isServerTable reports whether the tokens after FROM name only one table, which shows the server's state.
func isServerTable(t sqltext.Tokens) bool {
	end := 3
	switch {
	case t.Is(0, "dual"):
		end = 1
	case t.At(0).Lower() == "performance_schema" && t.Is(1, "."):
	case t.At(0).Lower() == "information_schema" && t.Is(1, ".") && t.Is(2, serverViews...):
	default:
		return false
	}
	return end >= len(t) || t.Is(end, "where", "group", "order", "limit", ")")
}

// serverViews are the tables of information_schema that monitoring tools read by default.
var serverViews = []string{"processlist", "innodb_trx", "innodb_metrics", "innodb_cmp", "innodb_cmpmem", "innodb_buffer_pool_stats"}

func namesUserTable(t sqltext.Tokens) bool {
	for i := range t {
		if name := t.At(i + 1); t.Is(i, "from", "table") && name.IsName() && !name.Is("dual") && !IsSystemSchema(name.Value()) {
			return true
		}
	}
	return false
}

// returnsTableRows reports whether a query begins with a table, and has nothing that can produce a
// row without one of that table, such as an aggregate function.
func returnsTableRows(t sqltext.Tokens) bool {
	from := t.Find(0, "from")
	if !t.Is(0, "select") || from < 0 || !namesUserTable(t[from:min(from+2, len(t))]) {
		return false
	}
	where, rest := t.Find(from, "where"), t.Find(from, "group", "having", "order", "window")
	for i, one := range t {
		inCondition := where >= 0 && i > where && (rest < 0 || i < rest)
		if one.Is("union", "right", "rollup") || (one.Is("(") && !inCondition) {
			return false
		}
	}
	return true
}

func locksRows(t sqltext.Tokens) bool {
	for i := range t {
		if (t.Is(i, "for") && t.Is(i+1, "share")) || t.Is(i, "update", "delete", "lock") {
			return true
		}
	}
	return false
}
