package statement

import (
	"slices"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// FinalCommit is the last statement of a procedure that commits nowhere else, and returns neither rows nor parameters.
// A commit then proves that a call has completed.
type FinalCommit struct {
	Text string // empty for any other procedure
	Mode sqltext.Mode
}

// finalCommitOf accepts a procedure that is one DML statement or one transaction.
func finalCommitOf(procedure *syntax.Statement) string {
	isOutput := func(parameter sqltext.Tokens) bool { return parameter.Is(0, "out", "inout") }
	if procedure.Unknown || procedure.Body() == nil || slices.ContainsFunc(listAt(procedure.Tokens, procedure.DDL.Next), isOutput) {
		return ""
	}
	body := statementsOf(procedure.Body())
	for len(body) > 0 && isHarmlessDeclaration(body[0]) {
		body = body[1:]
	}
	switch last := len(body) - 1; {
	case last == 0 && isPlainWrite(body[0]),
		last > 0 && body[0].Begins("start", "transaction") && body[last].Begins("commit") && !slices.ContainsFunc(body[1:last], mayCommitOrReturn):
		return body[last].Text()
	}
	return ""
}

// statementsOf returns the content of a block without a label, or else the statement itself.
func statementsOf(s *syntax.Statement) []*syntax.Statement {
	if s.Kind == syntax.Block && s.Label == "" {
		return s.Branches[0].Body
	}
	return []*syntax.Statement{s}
}

// isHarmlessDeclaration accepts declarations that call no function, and handlers that only roll
// back and exit.
func isHarmlessDeclaration(s *syntax.Statement) bool {
	if s.Kind != syntax.Handler {
		return s.Kind == syntax.Declare && len(s.Calls) == 0 && (s.Source != nil || len(s.Blocks) == 0)
	}
	handler := s.Branches[0]
	body := statementsOf(handler.Body[0])
	if len(body) == 2 && body[1].Begins("resignal") {
		body = body[:1]
	}
	return s.Begins("declare", "exit", "handler", "for", "sqlexception") && len(handler.Condition) == 1 && len(body) == 1 && body[0].Begins("rollback")
}

// mayCommitOrReturn reports whether a statement, or one in its branches, may end the transaction or
// send rows.
func mayCommitOrReturn(s *syntax.Statement) bool {
	t := s.Tokens
	switch {
	case s.Begins("if"):
		return slices.ContainsFunc(s.Branches, func(b syntax.Branch) bool { return slices.ContainsFunc(b.Body, mayCommitOrReturn) })
	case s.Kind == syntax.Set:
		return t.Is(1, "password", "default", "resource") || slices.Contains(identifiers(t), NameOf("autocommit"))
	case s.Begins("select"):
		return s.Main.Into == nil
	}
	return !isPlainWrite(s) && !s.Begins("signal")
}

// isPlainWrite reports whether a statement is a write that begins with its verb.
func isPlainWrite(s *syntax.Statement) bool { return s.IsWrite() && s.With == nil }
