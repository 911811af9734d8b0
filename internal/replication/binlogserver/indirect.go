package binlogserver

import (
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// errIndirect refuses a text with which mysqld would later report a position in its own binary log.
var errIndirect = refusal(wire.CodeNotSupported, stateDenied,
	"phxsql: a stored program or dynamic SQL cannot read positions in the cluster's binary log (hint: send SHOW as a query of its own)")

// readsPositionIndirectly reports whether a script defines a stored program with a statement such as SHOW
// BINARY LOG STATUS, or assigns such a text to a variable and prepares a statement.
func readsPositionIndirectly(script *sqltext.Script) bool {
	prepares := slices.ContainsFunc(script.Statements, func(s sqltext.Statement) bool { return s.Verb.Is("prepare") })
	for i := range script.Statements {
		s := &script.Statements[i]
		if !s.Verb.Is("create") && (!prepares || !s.Verb.Is("set")) {
			continue
		}
		for t := range s.All() {
			text := script.Text[t.From:s.To]
			if t.Kind == sqltext.String && s.Verb.Is("set") {
				text = t.Value()
			} else if !t.Is("show") {
				continue
			}
			if showsPosition(sqltext.Head(text, s.Mode(), 4)) {
				return true
			}
		}
	}
	return false
}

func showsPosition(t sqltext.Tokens) bool {
	for _, p := range statementPrefixes {
		if (p.kind == statementStatus || p.kind == statementLogs || p.kind == statementEvents) && t.Match(0, p.words...) {
			return true
		}
	}
	return false
}
