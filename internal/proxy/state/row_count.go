package state

import (
	"fmt"
	"math"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// No statement sets ROW_COUNT() to a positive value without a write, except that SELECT ... INTO sets it to 1. A
// greater count that was lost can still be the result of a query that asks for nothing else.

// unknownRowCount stands for a ROW_COUNT() that no response has shown. A migration marks it as lost.
const unknownRowCount = math.MaxInt64

// rowCountVariable is the user variable that is selected into itself. It stays NULL.
const rowCountVariable = "phxsql.row_count"

// planRowCount reports whether recoverRowCount can give the command a lost ROW_COUNT(). The argument says what it reads.
func (c *Command) planRowCount(reads statement.Effects) bool {
	switch l := &c.session.last; {
	case l.rowCount <= 0, l.rowCount == unknownRowCount, c.Text == "":
	case l.rowCount == 1:
		c.needsRowCount = reads&(statement.ReadsFoundRows|statement.ReadsDiagnostics) == 0
	default:
		c.needsRowCount = c.withRowCount() != ""
	}
	return c.needsRowCount
}

// recoverRowCount must follow all other queries that the proxy runs before the command.
func (c *Command) recoverRowCount(server server) error {
	s, l := c.session, &c.session.last
	if l.rowCount > 1 {
		text := c.withRowCount()
		c.payload = c.WithText(text)
		c.Text = text
		c.analyzeQuery()
		return nil
	}
	if err := s.flush(server); err != nil {
		return err
	}
	if err := l.capture(server); err != nil {
		return err
	}
	l.overwritten(statement.ReadsRowCount)
	err := l.reinstateWith(server, rowCountVariable)
	if err != nil {
		l.lost |= statement.ReadsRowCount
	}
	return err
}

// withRowCount returns the command's text with the count as a constant, if its first statement is SELECT ROW_COUNT(),
// with or without an alias. Otherwise it returns "".
func (c *Command) withRowCount() string {
	const call = 4 // the number of tokens in SELECT ROW_COUNT()
	statements := rewrite.ScriptOf(c.Text, c.Mode).Statements
	if c.Code() != wire.ComQuery || len(c.payload) > wire.MaxPayload/2 || len(statements) == 0 {
		return ""
	}
	t := statements[0].Head(call + 3)
	if !t.Match(0, "select", "row_count", "(", ")") {
		return ""
	}
	constant := fmt.Sprintf("CAST(%d AS SIGNED)", c.session.last.rowCount)
	switch alias := t.From(t.Skip(call, "as")); {
	case len(t) == call:
		constant += " AS " + c.Mode.Name(c.Text[t[1].From:t[call-1].To()])
	case len(alias) != 1 || !slices.Contains([]sqltext.Kind{sqltext.Word, sqltext.Quoted}, alias[0].Kind):
		return ""
	}
	e := sqltext.Editor{Text: c.Text}
	e.Replace(t[1:call], constant)
	return e.String()
}
