package outcome

import (
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// isDDL reports whether a statement commits implicitly and is logged as text. This includes account statements and FLUSH.
func isDDL(t sqltext.Tokens) bool {
	return t.Is(0, "grant", "revoke", "flush") || t.Match(0, "set", "password") || t.Match(0, "set", "default", "role") ||
		ddl.Parse(t).Verb != ddl.NotDDL
}

// needsLoggedDDL reports whether a commit of the command may be something other than the DDL in its text.
func (s *Statement) needsLoggedDDL() bool {
	return s.InTransaction || s.Analysis.Kind() == statement.Execute || s.Analysis.Kind() == statement.Compound
}

// definesOnly reports whether all semicolons in the command belong to the body of the stored program that the logged
// text defines. The command then has no further statement.
func (s *Statement) definesOnly(logged string) bool {
	if max(len(s.Text), len(logged)) > maxText {
		return false
	}
	sent, stored := sqltext.Tokenize(s.Text, s.Mode), sqltext.Tokenize(logged, s.Mode)
	return sent.DefinesProgram() && stored.DefinesProgram() && len(sent.Parts()) == len(stored.Parts())
}

// completedDDL reports whether the command's commits are its DDL, after at most the transaction that was open.
func (s *Statement) completedDDL(d Done) bool {
	if s.needsLoggedDDL() && d.DDL == "" {
		return false
	}
	return d.Transactions == 1 || (d.Transactions == 2 && s.InTransaction)
}

func (s *Statement) decideDDL(o *syntax.Statement, d Done) (Verdict, protocol.Result) {
	t := o.Tokens
	parsed, none := ddl.Parse(t), protocol.Result{}
	switch {
	case s.InTransaction && d.Transactions == 1 && d.OnlyRows && !parsed.Temporary:
		return Begun, none
	case !s.completedDDL(d):
		return Partial, none
	case parsed.Verb == ddl.Analyze, parsed.Verb == ddl.Optimize, parsed.Verb == ddl.Repair:
		// Only a repetition yields the result set. If that fails, the client is told that its transaction has not committed.
		if s.InTransaction || t.Find(0, "drop") >= 0 {
			return Executed, none
		}
		return NotExecuted, none
	case parsed.Temporary, (parsed.Kind == ddl.Account || t.Is(0, "set")) && (returnsSecret(t) || len(s.Text) > maxText):
		return Executed, none
	case parsed.Is(ddl.Create, ddl.Table) && (copiesRows(o) || o.Unknown):
		if d.Rows == nil || d.Rows.Elsewhere > 0 || (d.Rows.Inserted > 0 && d.Rows.Table.AutoIncrement != "") || t.Find(0, "replace") >= 0 {
			return Executed, none
		}
		return Rebuilt, protocol.Result{AffectedRows: d.Rows.Inserted}
	case parsed.Is(ddl.Create, ddl.Database), parsed.Is(ddl.Alter, ddl.Database):
		return Rebuilt, protocol.Result{AffectedRows: 1}
	case parsed.Unknown, parsed.Is(ddl.Alter, ddl.Table), parsed.Kind == ddl.Index, parsed.Kind == ddl.Database, parsed.Kind == ddl.Global:
		return Succeeded, none
	}
	return Rebuilt, none
}

// returnsSecret reports whether an account statement returns a generated password or challenge.
func returnsSecret(t sqltext.Tokens) bool {
	for i := range t {
		if t.Match(i, "by", "random") || t.Match(i, "initiate", "registration") || (t.Is(0, "set") && t.Match(i, "to", "random")) {
			return true
		}
	}
	return false
}

// copiesRows reports whether a CREATE TABLE has a query.
func copiesRows(o *syntax.Statement) bool {
	return o.DDL != nil && o.DDL.Is(ddl.Create, ddl.Table) && o.Source != nil
}
