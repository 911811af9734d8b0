package admission

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rowsafety"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/programs"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// A procedure is judged when it is called, because only then are its arguments and tables known,
// and so that a dump with such a procedure still loads. An event is judged when it is defined,
// because no client runs it.

// reviewedVerbs begin the statements that review.statement examines.
var reviewedVerbs = []string{"create", "alter", "rename", "xa", "grant", "revoke"}

// refuseIndirect applies the rules for a client's statements to those that the command runs through
// stored programs and prepared statements.
func refuseIndirect(c *state.Command, script *sqltext.Script, conn state.Conn, catalog state.Programs) error {
	if c.Code() == wire.ComStmtPrepare || !c.Analysis.Has(statement.Call, statement.Execute, statement.Compound, statement.Other) {
		return nil
	}
	index := catalog.Index()
	if index.Incomplete && c.Analysis.Has(statement.Call) {
		index = catalog.Refresh(context.Background())
	}
	if !mayDefineIndirectly(c, script, index) {
		return nil
	}
	err := reviewIndirect(c, script, conn, index)
	if refusal, ok := errors.AsType[*wire.Error](err); ok && refusal.Code == wire.CodeNotSupported {
		if current := catalog.Refresh(context.Background()); current != index { // the reason may be a program that has been replaced
			return reviewIndirect(c, script, conn, current)
		}
	}
	return err
}

// mayDefineIndirectly is a cheap test, which returns false for an ordinary CALL or EXECUTE.
func mayDefineIndirectly(c *state.Command, script *sqltext.Script, index *programs.Index) bool {
	for range index.Invoked(script, programs.Defines|programs.Executes) {
		return true
	}
	return slices.ContainsFunc(script.Statements, func(s sqltext.Statement) bool {
		if s.Verb.Is("execute") {
			p := c.Named(s.Head(2).At(1).Lower())
			return p == nil || len(script.Statements) > 1 || !isQueryOrDML(sqltext.Head(p.Text, c.Mode, 1).At(0))
		}
		const enough = 16 // the tokens up to the kind of object
		return s.Verb.Is("create", "alter") && ddl.Parse(s.Head(enough)).Kind == ddl.Event
	})
}

func reviewIndirect(c *state.Command, script *sqltext.Script, conn state.Conn, index *programs.Index) error {
	r := review{c: c, Inspection: c.Inspect(conn)}
	var failure error
	session := programs.Session{Schema: c.Schema, Prepared: func(name string) string {
		if p := c.Named(name); p != nil {
			return p.Text
		}
		return ""
	}, Variable: func(name string) string {
		if set := c.ClientCharset(); set != nil && !set.ExtendsASCII() { // it has letters in place of characters of SQL's syntax
			failure = cmp.Or(failure, state.Unsupported("dynamic SQL cannot be examined in the character set "+set.Name, "use SET NAMES utf8mb4"))
			return ""
		}
		values, err := r.Values("@" + sqltext.Name(name))
		failure = cmp.Or(failure, err)
		return strings.Join(values, "")
	}}
	var err error
	for s := range programs.Statements(index.Expand(script, session)) {
		if err == nil && failure == nil && s.Indirect() {
			err = r.indirect(s)
		}
	}
	return cmp.Or(failure, r.Restore(), err)
}

// indirect checks a statement of a stored program, or a prepared one.
func (r *review) indirect(s *programs.Statement) error {
	if slices.ContainsFunc(s.Assignments, func(a programs.Assignment) bool { return a.Target == "@@"+ignoreStopwords }) {
		return inProgram(errIgnoresStopwords, s)
	}
	if !s.Is(0, reviewedVerbs...) {
		return nil
	}
	if s.Prepared {
		if err := checkPreparedSchedule(s.Parts()[0]); err != nil {
			return inProgram(err, s)
		}
	}
	r.program, r.programMode = s.Program, s.Mode
	if err := r.statement(s.Parts()[0]); err != nil {
		return inProgram(err, s)
	}
	checked := rowsafety.Session{Schema: cmp.Or(s.Schema, r.c.Schema), Mode: s.Mode, Query: r.Query, Warn: r.c.AddNotice}
	reason, err := checked.CheckDefinitions(syntax.Parse(s.Tokens))
	if reason != "" {
		return inProgram(unsafeRows(reason), s)
	}
	return state.UnlessRefused(err)
}

// inProgram adds the name of the statement's program to a refusal.
func inProgram(err error, s *programs.Statement) error {
	refusal, ok := errors.AsType[*wire.Error](err)
	if !ok || s.Program == nil || refusal.Code != wire.CodeNotSupported {
		return err
	}
	named := *refusal
	named.Message = "phxsql: in the " + s.Program.String() + ", " + strings.TrimPrefix(refusal.Message, "phxsql: ")
	return &named
}

// mode returns the mode in which the server will log the current statement.
func (r *review) mode() sqltext.Mode {
	if r.program != nil {
		return r.programMode
	}
	return r.c.SessionMode()
}

// sqlMode returns an expression for the sql_mode of the current statement. An event gets the
// session's.
func (r *review) sqlMode() string {
	if r.program != nil && r.program.Kind != ddl.Event {
		return "'" + r.program.SQLMode + "'"
	}
	return "@@sql_mode"
}

// CheckLogged applies the rules that need only a statement's tokens to a statement in the binary
// log. That finds those which no proxy could see, such as dynamic SQL that is read from a table.
func CheckLogged(d ddl.Statement, text string, mode sqltext.Mode) error {
	switch {
	case d.Is(ddl.Alter, ddl.Table):
		return checkAddedColumns(d.Clauses)
	case d.Is(ddl.Create, ddl.Event), d.Is(ddl.Alter, ddl.Event):
		return checkSchedule(sqltext.Tokenize(text, mode))
	}
	return nil
}

// CheckLoggedMembers refuses a logged CREATE TABLE ... SELECT, given the real members of the new
// table's ENUM and SET columns, if its text does not have them.
func CheckLoggedMembers(members []string) error {
	if slices.ContainsFunc(members, hasWideCharacter) {
		return state.Unsupported("CREATE TABLE ... SELECT does not replicate "+wideMembers, createThenInsert)
	}
	return nil
}
