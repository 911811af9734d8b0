package state

import (
	"cmp"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// ShowsGrants reports whether the command executes a prepared SHOW GRANTS, or is a multi-statement query
// with that statement whose whole response is small enough to be buffered.
func (c *Command) ShowsGrants() bool {
	if c.Code() != wire.ComQuery || len(c.Analysis.Statements) < 2 || !c.Analysis.Has(statement.Show) {
		return c.executesShow("grants")
	}
	shows, bounded := c.shows("grants")
	return shows && bounded
}

// executesShow reports whether the command executes a prepared SHOW statement with the given words.
func (c *Command) executesShow(words ...string) bool {
	p := c.prepared
	return p != nil && (p.show != "" || p.analysis.Kind() == statement.Show) && (c.Code() == wire.ComStmtExecute || c.Analysis.Kind() == statement.Execute) &&
		sqltext.Head(cmp.Or(p.show, p.text), c.Mode, 1+len(words)).Match(1, words...)
}

// preparedShow returns the first three words of the text that a PREPARE statement prepares, if that
// text is a SHOW statement. Otherwise it returns "".
func (c *Command) preparedShow(st *statement.Statement) string {
	text := st.Source.Value
	if st.Source.Kind != sqltext.String && c.Analysis.Kind() == statement.Prepare {
		text = c.preparedVariable
	}
	if t := sqltext.Head(text, c.Mode, 3); t.Is(0, "show") {
		return "show " + t.At(1).Text + " " + t.At(2).Text
	}
	return ""
}

// ShowsCreateTable reports whether the command executes SHOW CREATE TABLE, and its whole response
// is small enough to be buffered. The result is false if another statement of the same command can
// read a table, because that statement could return any number of rows.
func (c *Command) ShowsCreateTable() bool {
	if c.Code() != wire.ComQuery || c.Analysis.Kind() == statement.Execute {
		return c.executesShow("create", "table")
	}
	if !c.Analysis.Has(statement.Show, statement.Compound) {
		return false
	}
	shows, bounded := c.shows("create", "table")
	return shows && bounded
}

// shows reports whether a query has a SHOW statement with the given words, and whether none of its other
// statements can return the rows of a table.
func (c *Command) shows(words ...string) (shows, bounded bool) {
	const maxTokens = 1 << 14
	left := maxTokens
	bounded = true
	for _, s := range rewrite.ScriptOf(c.Text, c.Mode).Statements {
		t := s.Head(max(left, 1+len(words)))
		left -= len(t)
		constant := t.Is(0, "select") && !slices.ContainsFunc(t, func(t sqltext.Token) bool { return t.Is("from", "table") })
		bounded = bounded && (constant || t.Is(0, "show", "set", "use", "do", "lock", "unlock", "begin", "start", "commit", "rollback"))
		shows = shows || (t.Is(0, "show") && t.Match(1, words...))
	}
	return shows, bounded && left > 0
}

// Warn adds a warning from the proxy to a command that has completed.
func (c *Command) Warn(notice string) { c.session.last.setDiagnostics(c.warnings, []string{notice}) }
