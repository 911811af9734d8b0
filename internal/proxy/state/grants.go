package state

import (
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// ExecutesShowGrants reports whether the command executes a prepared SHOW GRANTS statement.
func (c *Command) ExecutesShowGrants() bool {
	p := c.prepared
	return p != nil && p.analysis.Kind() == statement.Show && (c.Code() == wire.ComStmtExecute || c.Analysis.Kind() == statement.Execute) &&
		sqltext.Head(p.text, c.Mode, 2).Match(0, "show", "grants")
}

// Warn adds a warning of the proxy to a command that is done.
func (c *Command) Warn(notice string) { c.session.last.setDiagnostics(c.warnings, []string{notice}) }
