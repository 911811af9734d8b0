package state

import (
	"cmp"
	"slices"

	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// This file describes commands and sessions for the rules of package limit.

// Executed returns the text that a command executes, or "" if it is not known. For EXECUTE, that is the
// text of the prepared statement.
func (c *Command) Executed() string {
	if c.Analysis.Kind() == statement.Execute && c.prepared != nil {
		return cmp.Or(c.prepared.text, c.prepared.likelyText)
	}
	return c.Text
}

// maxLikelyText is the maximum length of prepared.likelyText in bytes.
const maxLikelyText = 64 << 10

// likelySource returns the SQL text that a PREPARE statement has probably prepared, without
// querying the server. It returns "" if the text is unknown or too long.
func (c *Command) likelySource(st *statement.Statement) string {
	text := st.Source.Value
	if st.Source.Kind != sqltext.String && c.recorded == 0 {
		text = c.preparedVariable
	}
	if len(text) > maxLikelyText {
		return ""
	}
	return text
}

// Schemas returns the default schemas with which the command's statements can run.
func (c *Command) Schemas() []string {
	schemas := []string{c.Schema}
	for i := range c.Analysis.Statements {
		if schema := c.Analysis.Statements[i].Schema; schema != "" {
			schemas = append(schemas, schema)
		}
	}
	return schemas
}

// HidesInterruption reports whether the command might go on to change data after KILL QUERY. This
// can happen if the command calls a function such as SLEEP(), which returns a value instead of an
// error when it is killed. A single DML statement with autocommit is an exception: the KILL makes
// the statement's commit fail, so no data changes.
func (c *Command) HidesInterruption(programs Programs) bool {
	if tx := &c.session.tx; c.OnlyReads(programs) || (len(c.Analysis.Statements) == 1 && tx.autocommit() && !tx.active() &&
		c.Analysis.Has(statement.Insert, statement.Update)) {
		return false
	}
	return slices.Contains(c.Analysis.Names, statement.InterruptibleCall)
}

// OnlyReads reports whether the command is one query that changes neither data nor the session.
func (c *Command) OnlyReads(programs Programs) bool {
	text := c.Executed()
	lexer := sqltext.NewLexer(text, c.Mode)
	if len(c.Analysis.Statements) != 1 || !lexer.Next().Is("select", "with", "table", "(") {
		return false
	}
	w := statement.WritesOf(text, c.Mode)
	indirect, complete := programs.Effects(w.Names)
	return !w.Certain && len(w.Tables) == 0 && (complete || !w.Calls) && (w.Effects|indirect|c.Analysis.Effects)&(statement.MayWrite|hidden) == 0
}

// HasNothingToRollBack reports whether an interruption of the command undoes no change of data. Unlike OnlyReads,
// it accepts several statements, CALL, and changes of the session.
func (c *Command) HasNothingToRollBack(programs Programs) bool {
	text := c.Executed()
	return c.OnlyReads(programs) || (text != "" && !statement.MayChangeData(text, c.Mode, programs) && !c.HidesInterruption(programs))
}

// Schema returns the session's default schema.
func (s *Session) Schema() string { return s.settings.schema }

// HoldsTransactionLocks reports whether the session has an open transaction that has used a table.
// Such a transaction holds at least a metadata lock. If the second result is false, the answer is
// uncertain, and the caller can call Refresh to get a certain one.
func (s *Session) HoldsTransactionLocks() (holds, certain bool) {
	if s.tx.lossPending || (!s.tx.active() && !s.tx.mayHaveBegun) {
		return false, true
	}
	return s.tx.active() && (!s.held.untouched || s.trackers.overridden), !s.trackers.pending
}

// Refresh asks the server for the state of the session's transaction. It is needed if the last
// response did not report that state.
func (s *Session) Refresh(conn Conn) error {
	if err := s.CatchUp(conn); err != nil {
		return err
	}
	return s.flush(server{conn, s.caps})
}
