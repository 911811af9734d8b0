package admission

import (
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/rowsafety"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

var jsonType = statement.NameOf(rowsafety.TypeFunction)

// checkRowSafety returns a *wire.Error if the command would produce row events that followers
// cannot apply exactly. If the session lacks the privilege to read the table definitions, the
// command is allowed.
func checkRowSafety(c *state.Command, conn state.Conn) error {
	defines := c.Analysis.Has(statement.Other, statement.RenameTable, statement.Compound) && rowsafety.MayDefine(c.Text, c.Mode)
	changes := c.Analysis.Has(statement.Update) && slices.Contains(c.Analysis.Names, jsonType)
	joins := slices.ContainsFunc(c.Analysis.Statements, func(s statement.Statement) bool { return s.Joins })
	if !defines && !changes && !joins {
		return nil
	}
	in := c.Inspect(conn)
	s := rowsafety.Session{Schema: c.Schema, Mode: c.Mode, Query: in.Query, Warn: c.AddNotice, KeepsSnapshot: in.KeepsSnapshot}
	reason, err := s.CheckDefinitions(c.Text)
	if changes && reason == "" && err == nil {
		reason, err = s.CheckChanges(c.Text)
	}
	if joins && reason == "" && err == nil {
		reason, err = s.CheckJoins(c.Text)
	}
	if err := state.UnlessRefused(err); err != nil {
		return err
	}
	if err := in.Restore(); err != nil {
		return err
	}
	if reason != "" {
		return &wire.Error{Code: wire.CodeNotSupported, State: "42000", Message: "phxsql: " + reason}
	}
	return nil
}
