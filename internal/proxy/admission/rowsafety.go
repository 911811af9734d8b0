package admission

import (
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/rowsafety"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// checkRowSafety returns a *wire.Error if the command would produce row events that followers
// cannot apply exactly. If the session lacks the privilege to read the table definitions, the
// command is allowed.
func checkRowSafety(c *state.Command, script *sqltext.Script, conn state.Conn) error {
	defines := c.Analysis.Has(statement.Other, statement.RenameTable, statement.Compound) &&
		slices.ContainsFunc(scriptOf(c, script).Statements, func(s sqltext.Statement) bool { return s.Verb.Is("create", "alter", "rename") })
	joins := slices.ContainsFunc(c.Analysis.Statements, func(s statement.Statement) bool { return s.Joins })
	if !defines && !joins {
		return nil
	}
	in := c.Inspect(conn)
	s := rowsafety.Session{Schema: c.Schema, Mode: c.Mode, Query: in.Query, Warn: c.AddNotice}
	statements := syntax.OfScript(scriptOf(c, script))
	reason, err := s.CheckDefinitions(statements...)
	if joins && reason == "" && err == nil {
		reason, err = s.CheckJoins(statements...)
	}
	if err := state.UnlessRefused(err); err != nil {
		return err
	}
	if err := in.Restore(); err != nil {
		return err
	}
	if reason != "" {
		return unsafeRows(reason)
	}
	return nil
}

func unsafeRows(reason string) error {
	return &wire.Error{Code: wire.CodeNotSupported, State: "42000", Message: "phxsql: " + reason}
}
