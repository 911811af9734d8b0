package admission

import (
	"slices"
	"sort"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rowsafety"
	"github.com/phxsql/phxsql/internal/mysql/systemschema"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

var systemSchema = statement.NameOf(systemschema.Name)

// protectSystemSchema returns a *wire.Error if the command's text shows that it changes the mysql
// schema. Without this check, the master would refuse the change only at commit, and would have to
// restart its server to roll the change back.
func protectSystemSchema(c *state.Command, script *sqltext.Script, conn state.Conn, programs state.Programs, prepared []rowsafety.PreparedText) error {
	calls := c.Analysis.Has(statement.Call) && (mentionsSystemChange(c.Text) || c.Indirect(programs)&statement.RunsDynamicSQL != 0)
	if !calls && len(prepared) == 0 && !mayChangeSystemSchema(c) {
		return nil
	}
	script = scriptOf(c, script)
	if g := statement.ParseGlobal(script); g != nil && g.Component { // it changes a setting, and never reaches the server
		return nil
	}
	statements := outlinesOf(script)
	in := c.Inspect(conn)
	checked := rowsafety.Session{Schema: c.Schema, Mode: c.Mode, Query: in.Query, Dynamic: calls, Prepared: prepared}
	refusal, err := checked.CheckSystemSchema(statements...)
	if refusal != nil && calls && c.AwaitIndirect(programs)&statement.RunsDynamicSQL == 0 { // the routine does not execute its arguments as SQL
		checked.Dynamic = false
		refusal, err = checked.CheckSystemSchema(statements...)
	}
	first, allowed := 0, 0
	if refusal != nil && err == nil && c.Code() == wire.ComQuery && c.MultiStatements() {
		if first, refusal, err = firstRefused(statements, checked); first > 0 {
			allowed = script.Statements[first].From
		}
	}
	switch {
	case refusal == nil || err != nil:
	case statements[first].Unknown && !statements[first].IsWrite():
		refusal, err = preferSyntaxError(&in, script, first, refusal)
	default:
		refusal, err = preferServerError(c, &in, allowed, refusal)
	}
	if err := state.UnlessRefused(err); err != nil {
		return err
	}
	if err := in.Restore(); err != nil || refusal == nil {
		return err
	}
	if allowed > 0 {
		return &Replaced{c.FailingAfter(allowed, refusal)}
	}
	return refusal
}

// insertHead is enough tokens to reach the table of an INSERT, whose list of rows can be long.
const insertHead = 32

// outlinesOf returns the outlines of a script. Of a single INSERT, it reads only the beginning.
func outlinesOf(script *sqltext.Script) []*syntax.Statement {
	if s := script.Only(); s != nil && s.Verb.Is("insert", "replace") {
		return []*syntax.Statement{syntax.Parse(s.Head(insertHead))}
	}
	return syntax.OfScript(script)
}

// preferSyntaxError is like preferServerError, for a statement that the proxy cannot read. If the
// server cannot read it either, the client gets that error. Several statements are not sent,
// because the end of the unreadable one is uncertain.
func preferSyntaxError(in *state.Inspection, script *sqltext.Script, i int, refusal *wire.Error) (*wire.Error, error) {
	text := script.Text
	if len(script.Statements) > 1 {
		text = script.Statements[i].Text()
	}
	if len(text) >= wire.MaxPayload/2 {
		return refusal, nil
	}
	switch own, err := in.TryPrepare(text); {
	case own == nil || own.Code != wire.CodeSyntax:
		return refusal, err
	case len(script.Statements) > 1:
		return own, nil
	}
	return nil, nil // no refusal
}

// preferServerError chooses the error for a statement that the proxy is about to refuse. The
// statement begins at the given offset in the command's text. If MySQL would reject the statement
// anyway, for its syntax or for lack of privileges, the client should get MySQL's own error. To
// find out, preferServerError prepares the statement on the server.
//
// It returns nil if the server will reject the command's first statement. Sending the command is
// then safe, because none of its statements will run.
func preferServerError(c *state.Command, in *state.Inspection, offset int, refusal *wire.Error) (*wire.Error, error) {
	text := c.Text[offset:]
	lexer := sqltext.NewLexer(text, c.Mode)
	t := lexer.Next()
	dml := t.Is("insert", "replace", "update", "delete")
	for t.Kind != sqltext.End && !t.Is(";") {
		t = lexer.Next()
	}
	switch inComment := lexer.InExecutableComment(); {
	case len(text) >= wire.MaxPayload/2:
		return refusal, nil
	case !c.MultiStatements() && lexer.Next().Kind != sqltext.End: // several statements are a syntax error in this session
	case !dml, t.Is(";") && inComment: // cutting the text inside an executable comment would introduce a syntax error
		return refusal, nil
	case t.Is(";"):
		text = text[:t.From]
	}
	own, err := in.TryPrepare(text)
	switch {
	case own == nil:
		return refusal, err
	case offset == 0 && (own.Code == wire.CodeSyntax || (own.Code == wire.CodeTableAccessDenied && dml)):
		return nil, nil // no refusal
	case own.Code == wire.CodeSyntax: // the earlier statements can change privileges and syntax, so the command must not be sent whole
		return own, nil
	}
	return refusal, nil
}

// firstRefused returns the index of the first statement that is refused, with its error. The caller
// must already know that the statements are refused as a whole.
func firstRefused(statements []*syntax.Statement, s rowsafety.Session) (first int, refusal *wire.Error, err error) {
	first = sort.Search(len(statements)-1, func(i int) bool {
		refused, failed := s.CheckSystemSchema(statements[:i+1]...)
		return refused != nil || failed != nil
	})
	refusal, err = s.CheckSystemSchema(statements[:first+1]...)
	return first, refusal, err
}

// mayChangeSystemSchema reports whether the command might change the mysql schema. It is a cheap
// preliminary test, which returns false for almost all commands.
func mayChangeSystemSchema(c *state.Command) bool {
	switch a := c.Analysis; {
	case a.Has(statement.Prepare):
		return true
	case a.Has(statement.Other, statement.Compound, statement.CreateTemporary, statement.DropTable, statement.RenameTable):
		if mentionsSystemChange(c.Text) { // the analysis omits the names in a stored program
			return true
		}
	case !a.Has(statement.Insert, statement.Update):
		return false
	}
	return strings.EqualFold(c.Schema, systemschema.Name) || slices.Contains(c.Analysis.Names, systemSchema)
}

// mentionsSystemChange reports whether a text contains a word that can indicate a change to the mysql
// schema.
func mentionsSystemChange(text string) bool {
	lower := strings.ToLower(text)
	return slices.ContainsFunc([]string{systemschema.Name, "install", "soname", "grant"}, func(word string) bool { return strings.Contains(lower, word) })
}
