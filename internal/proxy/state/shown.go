package state

import (
	"cmp"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// ExecutesShowGrants reports whether the command executes a prepared SHOW GRANTS statement.
func (c *Command) ExecutesShowGrants() bool { return c.executesShow("grants") }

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
	const maxTokens = 1 << 14
	tokens, shows := sqltext.Head(c.Text, c.Mode, maxTokens), false
	for _, s := range tokens.Split(";") {
		constant := s.Is(0, "select") && !slices.ContainsFunc(s, func(t sqltext.Token) bool { return t.Is("from", "table") })
		if len(s) > 0 && !constant && !s.Is(0, "show", "set", "use", "do", "lock", "unlock", "begin", "start", "commit", "rollback") {
			return false
		}
		shows = shows || s.Match(0, "show", "create", "table")
	}
	return shows && len(tokens) < maxTokens
}

// Warn adds a warning from the proxy to a command that has completed.
func (c *Command) Warn(notice string) { c.session.last.setDiagnostics(c.warnings, []string{notice}) }
