package state

import (
	"slices"
	"strconv"

	"github.com/phxsql/phxsql/internal/mysql/rowsafety"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

var jsonType = statement.NameOf(rowsafety.TypeFunction)

// checkRowSafety returns a *wire.Error if the command would produce row events that followers
// cannot apply exactly. If the session lacks the privilege to read the table definitions, the
// command is allowed.
func (c *Command) checkRowSafety(server server) error {
	defines := c.Analysis.Has(statement.Other, statement.RenameTable, statement.Compound) && rowsafety.MayDefine(c.Text, c.Mode)
	changes := c.Analysis.Has(statement.Update) && slices.Contains(c.Analysis.Names, jsonType)
	joins := slices.ContainsFunc(c.Analysis.Statements, func(s statement.Statement) bool { return s.Joins })
	if !defines && !changes && !joins {
		return nil
	}
	in := inspection{session: c.session, server: server}
	s := rowsafety.Session{Schema: c.Schema, Mode: c.Mode, Query: in.query, Warn: c.addNotice}
	reason, err := s.CheckDefinitions(c.Text)
	if changes && reason == "" && err == nil {
		reason, err = s.CheckChanges(c.Text)
	}
	if joins && reason == "" && err == nil {
		reason, err = s.CheckJoins(c.Text)
	}
	if err != nil && !refused(err) {
		return err
	}
	if err := in.restore(); err != nil {
		return err
	}
	if reason != "" {
		return &wire.Error{Code: codeNotSupported, State: "42000", Message: "phxsql: " + reason}
	}
	return nil
}

// addNotice adds a warning to the command's response, unless it is already there.
func (c *Command) addNotice(text string) {
	if !slices.Contains(c.notices, text) {
		c.notices = append(slices.Clip(c.notices), text)
	}
}

// inspection runs the proxy's own queries in a session, before a client's command. These queries
// change FOUND_ROWS(), which the client could read later. An inspection therefore saves and
// restores that value.
type inspection struct {
	session *Session
	server  server
	saved   *lastResult // the saved FOUND_ROWS(); nil before the first query
}

// save stores the session's FOUND_ROWS(), unless it is already stored. It must be called before
// each query.
func (in *inspection) save() error {
	if in.saved != nil {
		return nil
	}
	if err := in.session.flush(in.server); err != nil {
		return err
	}
	values, err := in.server.values("FOUND_ROWS()")
	if err != nil {
		return err
	}
	n, _ := strconv.ParseUint(values[0], 10, 64) // FOUND_ROWS() always returns a valid number
	in.saved = &lastResult{foundRows: n}
	return nil
}

func (in *inspection) restore() error {
	if in.saved == nil {
		return nil
	}
	return in.saved.restoreFoundRows(in.server)
}

// query implements rowsafety.Session.Query.
func (in *inspection) query(text string) ([][]string, error) {
	if err := in.save(); err != nil {
		return nil, err
	}
	r, err := in.server.query(text)
	if err != nil {
		return nil, err
	}
	in.session.deferReports(r.Result) // keep the state change reports for the client, because the query may have begun a transaction
	in.session.absorb(&r.Result, nil)
	rows := make([][]string, len(r.Rows))
	for i, row := range r.Rows {
		rows[i] = make([]string, len(r.Columns))
		for j, field := range protocol.Fields(row) {
			if j < len(r.Columns) {
				rows[i][j] = string(field)
			}
		}
	}
	return rows, nil
}
