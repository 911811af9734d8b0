package state

import (
	"regexp"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// PreparedKill returns the text of the KILL that the command executes as a prepared statement, or "".
func (c *Command) PreparedKill() string {
	p := c.prepared
	if p == nil || p.doubtful || p.analysis.Kind() != statement.Kill || c.Code() != wire.ComStmtExecute && c.Analysis.Kind() != statement.Execute {
		return ""
	}
	return p.text
}

var killKeyword = regexp.MustCompile(`(?i)\bkill\b`)

// MayKill reports whether the command contains a KILL, calls a routine that does, or passes one to a
// routine with dynamic SQL.
func (c *Command) MayKill(programs Programs) bool {
	if !c.Analysis.Has(statement.Call) {
		return c.Analysis.Has(statement.Kill)
	}
	effects := c.Indirect(programs)
	return c.Analysis.Has(statement.Kill) || effects&statement.Kills != 0 || effects&statement.RunsDynamicSQL != 0 && killKeyword.MatchString(c.Text)
}
