package outcome

import (
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// Statement is an interrupted command, with the session state that determines its response.
type Statement struct {
	Text          string           // "" if it is not known; for EXECUTE, the probable text of the prepared statement
	Parameters    []wire.Parameter // nil if they are not known
	Mode          sqltext.Mode
	Schema        string
	Analysis      *statement.Analysis
	InTransaction bool
	FoundRows     bool // UPDATE reports matched rows instead of changed rows (CLIENT_FOUND_ROWS)
	Chains        bool // completion_type may differ from NO_CHAIN, so COMMIT may do more than commit
	ChainMoves    bool // it is a COMMIT that begins a transaction, which the next master can begin too
	Stored        bool // it belongs to a procedure, so a name can be a variable instead of a column
}

// Verdict is what the log proves about an interrupted command.
type Verdict uint8

// The verdicts.
const (
	NotExecuted Verdict = iota // the command has committed nothing that a repetition would duplicate, and never will
	Rebuilt                    // the command has completed, and its response is known
	Succeeded                  // the command is DDL and has completed; only the number of rows or tables that it has processed is unknown
	Executed                   // the command has completed, but its response is unknown
	Partial                    // the command has committed something, but may not have completed
	Begun                      // the command has only committed the open transaction implicitly, and must run again
)

// maxText is the number of bytes of a statement that are examined.
const maxText = 1 << 20

// outline describes the first statement, with literals in place of the parameters; see
// statement.WithParameterTypes. It is Unknown if the text is longer than maxText.
func (s *Statement) outline() *syntax.Statement {
	var tokens sqltext.Tokens
	if statements := rewrite.ScriptOf(s.Text[:min(len(s.Text), maxText)], s.Mode).Statements; len(statements) > 0 {
		tokens = statement.WithParameterTypes(statements[0].Tokens(), s.Parameters)
	}
	o := syntax.Parse(tokens)
	o.Unknown = o.Unknown || len(s.Text) > maxText
	return o
}

// Decide returns the verdict on an interrupted command. For Rebuilt and Succeeded, it also returns the response,
// without status flags. The response has no warnings, because the log does not record them.
func Decide(s *Statement, d Done) (Verdict, protocol.Result) {
	kind, none := s.Analysis.Kind(), protocol.Result{}
	if d.Transactions == 0 {
		return NotExecuted, none
	}
	o := s.outline()
	switch {
	case kind == statement.Compound && !s.definesOnly(d.DDL):
	case isDDL(o.Tokens):
		return s.decideDDL(o, d)
	case d.Transactions > 1:
	case kind == statement.Commit && (s.ChainMoves || s.onlyCommits(o.Tokens)), kind == statement.XA:
		return Rebuilt, none
	case s.InTransaction: // the statement may have committed the open transaction implicitly, and then failed
	case kind == statement.Insert, kind == statement.Update:
		if result, ok := s.rowsResult(o, d); ok {
			return Rebuilt, result
		}
		return Executed, none
	case kind == statement.Select, kind == statement.Set:
		return Executed, none
	}
	return Partial, none
}

// onlyCommits reports whether a COMMIT neither begins a transaction nor ends the session.
func (s *Statement) onlyCommits(t sqltext.Tokens) bool {
	options := t.Skip(1, "work")
	if s.Chains {
		return t.Match(options, "and", "no", "chain", "no", "release")
	}
	return t.Skip(t.Skip(options, "and", "no", "chain"), "no", "release") == len(t)
}
