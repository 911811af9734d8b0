package outcome

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/ddl"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// Statement is an interrupted command, with the session state that determines its response.
type Statement struct {
	Text          string // "" if it is not known
	Mode          sqltext.Mode
	Schema        string
	Analysis      *statement.Analysis
	InTransaction bool
	FoundRows     bool // UPDATE reports matched rows instead of changed rows (CLIENT_FOUND_ROWS)
	Chains        bool // completion_type may differ from NO_CHAIN, so COMMIT may do more than commit
}

// Verdict is what the log proves about an interrupted command.
type Verdict uint8

// The verdicts.
const (
	NotExecuted Verdict = iota // the command has committed nothing, and never will
	Rebuilt                    // the command has completed, and its response is known
	Executed                   // the command has completed, but its response is unknown
	Partial                    // the command has committed something, but may not have completed
)

// maxText is the length in bytes of the longest statement whose response is rebuilt.
const maxText = 1 << 20

// Decide returns the verdict on an interrupted command. If the verdict is Rebuilt, it also returns
// the response, without status flags. No response is rebuilt for a statement that turns errors into
// warnings, such as INSERT IGNORE, because the log does not record warnings.
func Decide(s Statement, d Done) (Verdict, protocol.Result) {
	kind, none := s.Analysis.Kind(), protocol.Result{}
	if d.Transactions == 0 {
		return NotExecuted, none
	}
	if d.Transactions > 1 || kind == statement.Compound {
		return Partial, none
	}
	var t sqltext.Tokens
	if statements := rewrite.ScriptOf(s.Text[:min(len(s.Text), maxText)], s.Mode).Statements; len(statements) > 0 {
		t = statements[0].Tokens()
	}
	switch {
	case kind == statement.Commit && !s.Chains && (len(t) == 1 || (len(t) == 2 && t.Is(1, "work"))), kind == statement.XA:
		return Rebuilt, none
	case s.InTransaction: // the statement may have committed the open transaction implicitly, and then failed
		return Partial, none
	case kind == statement.Insert, kind == statement.Update:
		if result, ok := s.rowsResult(t, d); ok && len(s.Text) <= maxText {
			return Rebuilt, result
		}
		return Executed, none
	case plainDDL(t) && len(s.Text) <= maxText:
		return Rebuilt, none
	case kind == statement.Select, t.Is(0, "create", "drop", "alter", "grant", "revoke", "set", "analyze"):
		return Executed, none
	}
	return Partial, none
}

// plainDDL reports whether a statement is DDL whose successful response is a plain OK packet, with
// no affected rows and no info text.
func plainDDL(t sqltext.Tokens) bool {
	switch d := ddl.Parse(t); {
	case d.Unknown:
		return false
	case d.Verb == ddl.Truncate, d.Verb == ddl.Rename, t.Is(0, "grant"):
		return true
	case t.Is(0, "revoke"):
		return !contains(t, "if", "ignore")
	case d.Verb != ddl.Create && d.Verb != ddl.Drop, d.Conditional, d.Temporary:
		return false
	case d.Kind == ddl.Table, d.Kind == ddl.Account:
		return !contains(t.From(d.Keyword+1), "select", "table", "values", "random", "start")
	default:
		return d.Is(d.Verb, ddl.View, ddl.Trigger, ddl.Procedure, ddl.Function)
	}
}

func contains(t sqltext.Tokens, words ...string) bool {
	return slices.ContainsFunc(t, func(one sqltext.Token) bool { return one.Is(words...) })
}

// rowsResult rebuilds the response to an INSERT, UPDATE or DELETE on one table. It succeeds only if
// all logged changes belong to that table. The statement itself must then have made all the
// changes, because a trigger cannot modify the table that it is defined on.
func (s Statement) rowsResult(t sqltext.Tokens, d Done) (r protocol.Result, ok bool) {
	rest := t.From(1)
	rest = rest.From(rest.SkipAny(0, "low_priority", "high_priority", "quick", "into", "from"))
	schema, table, next := rest.QualifiedName(0)
	if !d.Rows || rest.Is(0, "ignore", "delayed") || table != d.Table || cmp.Or(schema, s.Schema) != d.Schema ||
		s.Analysis.Effects&statement.SetsInsertID != 0 {
		return r, false
	}
	rest, r.AffectedRows = rest[next:], d.Inserted+d.Updated+d.Deleted
	switch {
	case t.Is(0, "insert") && d.Inserted == r.AffectedRows && !contains(rest, "duplicate", "select", "table", "row"):
		r.InsertID = d.First
		if d.Inserted > 1 {
			r.Info = fmt.Appendf(nil, "Records: %d  Duplicates: 0  Warnings: 0", d.Inserted)
		}
		return r, d.Inserted == 1 || d.Column == "" // with several rows, the log does not show which AUTO_INCREMENT values were generated
	case t.Is(0, "delete") && d.Deleted == r.AffectedRows:
		rest = skipAlias(rest)
		return r, len(rest) == 0 || rest.Is(0, "where", "order", "limit")
	case t.Is(0, "update") && d.Updated == r.AffectedRows && skipAlias(rest).Is(0, "set"):
		if d.KeyedByAutoIncrement && slices.Contains(equalityColumns(rest), strings.ToLower(d.Column)) {
			r.Info = []byte("Rows matched: 1  Changed: 1  Warnings: 0")
		}
		return r, r.Info != nil || !s.FoundRows
	}
	return r, false
}

func skipAlias(t sqltext.Tokens) sqltext.Tokens {
	switch {
	case t.Is(0, "as"):
		return t.From(2)
	case t.At(0).IsName() && !t.Is(0, "set", "where", "order", "limit"):
		return t[1:]
	}
	return t
}

// equalityColumns returns the lowercase names of the columns that a WHERE clause tests for equality
// with a single value. It returns nil unless the clause consists only of such comparisons and NULL
// tests, joined by AND.
func equalityColumns(t sqltext.Tokens) (columns []string) {
	where := t.Find(0, "where")
	if where < 0 {
		return nil
	}
	if end := t.Find(where, "order", "limit"); end > 0 {
		t = t[:end]
	}
	for _, term := range t[where+1:].Split("and") {
		for term.At(0).IsName() && term.Is(1, ".") {
			term = term[2:]
		}
		switch value := term.At(2); {
		case !term.At(0).IsName():
			return nil
		case len(term) == 3 && term.Is(1, "=") && (value.Is("?") || value.Kind == sqltext.Number || value.Kind == sqltext.String):
			columns = append(columns, term[0].Lower())
		case !term.Is(1, "is") || !term.Is(len(term)-1, "null") || len(term) > 4:
			return nil
		}
	}
	return columns
}
