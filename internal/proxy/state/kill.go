package state

import (
	"regexp"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// PreparedText returns the text and the mode of the prepared statement that the command executes, if that statement
// has one of the given kinds. Otherwise it returns "".
func (c *Command) PreparedText(kinds ...statement.Kind) (string, sqltext.Mode) {
	p := c.prepared
	if p == nil || p.existenceUnknown || !slices.Contains(kinds, p.analysis.Kind()) ||
		(c.Code() != wire.ComStmtExecute && c.Analysis.Kind() != statement.Execute) {
		return "", sqltext.Mode{}
	}
	return p.text, c.Mode
}

var killKeyword = regexp.MustCompile(`(?i)\bkill\b`)

func isKill(s statement.Statement) bool { return s.Kind == statement.Kill }

// MayKill reports whether the command may execute a KILL: directly, with EXECUTE, in a stored
// program, or as dynamic SQL in a routine that the command calls.
func (c *Command) MayKill(programs Programs) bool {
	effects := c.Indirect(programs)
	if c.Analysis.Has(statement.Kill) || effects&statement.Kills != 0 {
		return true
	}
	if c.Analysis.Has(statement.Execute) && c.mayRun(isKill, killKeyword.MatchString(c.Text)) {
		return true
	}
	return c.Analysis.Has(statement.Call) && effects&statement.RunsDynamicSQL != 0 && (effects&statement.QuotesKill != 0 || killKeyword.MatchString(c.Text))
}
