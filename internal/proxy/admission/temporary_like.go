package admission

import (
	"cmp"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// replaceTemporaryLike keeps CREATE TEMPORARY TABLE ... LIKE working in a cluster that encrypts its tables. MySQL copies the
// option ENCRYPTION, and then refuses it. The result is a *Replaced that has the source table's definition instead. A statement
// stays as it is if that definition could differ from the source table, or could have changed when the statement runs.
func replaceTemporaryLike(c *state.Command, script *sqltext.Script, conn state.Conn) error {
	if !c.Analysis.Has(statement.CreateTemporary, statement.Execute) || !c.Encrypted() {
		return nil
	}
	r := likeReplacer{c: c, Inspection: c.Inspect(conn), temporary: map[string]bool{}, preparedHere: map[string]sqltext.Tokens{}}
	text, err := r.command(script)
	if err := cmp.Or(r.Restore(), err); err != nil || text == "" || len(text) >= wire.MaxPayload/2 {
		return err
	}
	return &Replaced{c.AsQuery(text)}
}

type likeReplacer struct {
	c *state.Command
	state.Inspection
	temporary map[string]bool // the lowercase names in earlier statements of the command that create or drop temporary tables
	// preparedHere has the statements that earlier ones of the command prepare. The tokens are nil if the text is unknown.
	preparedHere map[string]sqltext.Tokens
}

// command returns the query that replaces the command, or "".
func (r *likeReplacer) command(script *sqltext.Script) (string, error) {
	if r.c.Code() == wire.ComStmtExecute {
		return r.prepared(r.c.Executes())
	}
	if r.c.Code() != wire.ComQuery || (len(script.Statements) > 1 && !r.c.MultiStatements()) {
		return "", nil
	}
	e := sqltext.Editor{Text: script.Text}
	for i := range script.Statements {
		s := &script.Statements[i]
		if s.Verb.Is("select", "insert", "replace", "update", "delete", "do", "begin", "start", "commit", "truncate") {
			continue
		}
		t := s.Tokens()
		text, err := r.statement(t)
		if err != nil {
			return "", err
		}
		if text != "" {
			e.ReplaceRange(s.From, s.To, text)
			t = sqltext.Tokenize(text, s.Mode())
		}
		if !r.follow(t, s.Mode()) {
			break
		}
	}
	if text := e.String(); text != script.Text {
		return text, nil
	}
	return "", nil
}

// follow notes the effect of a statement. It returns false if the statement may change what later ones would copy.
func (r *likeReplacer) follow(t sqltext.Tokens, mode sqltext.Mode) bool {
	switch {
	case t.Is(0, "prepare"):
		r.preparedHere[t.At(1).Lower()] = nil
		if len(t) == 4 && t[3].Kind == sqltext.String {
			r.preparedHere[t[1].Lower()] = onlyStatement(t[3].Value(), mode)
		}
		return true
	case t.Match(0, "create", "temporary", "table"):
		_, name, _ := t.QualifiedName(t.SkipIfExists(3))
		r.temporary[strings.ToLower(name)] = true
		return true
	case t.Is(0, "drop") && t.Is(t.Skip(1, "temporary"), "table"):
		for _, k := range t {
			r.temporary[k.Lower()] = true
		}
		return true
	}
	return t.Match(0, "set", "@") && t.Find(0, ",") < 0
}

func (r *likeReplacer) statement(t sqltext.Tokens) (string, error) {
	if !t.Is(0, "execute") || len(t) != 2 {
		return r.create(t)
	}
	if own, found := r.preparedHere[t[1].Lower()]; found {
		return r.create(own)
	}
	return r.prepared(r.c.Named(t[1].Lower()))
}

func (r *likeReplacer) prepared(p *state.Preparation) (string, error) {
	if p == nil || p.InDoubt || !p.SettingsKnown() || p.Analysis.Kind() != statement.CreateTemporary {
		return "", nil
	}
	then, now := p.Modes()
	if then != now || p.SchemaChanged() {
		return "", nil
	}
	return r.create(onlyStatement(p.Text, now))
}

// onlyStatement returns the tokens of a prepared statement's text, or nil unless it has exactly one statement.
func onlyStatement(text string, mode sqltext.Mode) sqltext.Tokens {
	if script := rewrite.ScriptOf(text, mode); len(script.Statements) == 1 {
		return script.Statements[0].Tokens()
	}
	return nil
}

// create returns the replacement for a statement, or "".
func (r *likeReplacer) create(t sqltext.Tokens) (string, error) {
	head, _, ok := rewrite.TemporaryLike(t)
	if !ok {
		return "", nil
	}
	source, ok := syntax.Parse(t).Like()
	if !ok || r.temporary[strings.ToLower(source.Name)] {
		return "", nil
	}
	rows, err := r.Query("SHOW CREATE TABLE " + source.Text())
	if len(rows) != 1 || len(rows[0]) != 2 || !strings.Contains(rows[0][1], "ENCRYPTION='Y'") {
		return "", state.UnlessRefused(err)
	}
	if _, err := r.Query("SELECT * FROM " + source.Text() + " LIMIT 0"); err != nil { // LIKE needs the SELECT privilege, but SHOW accepts any
		return "", state.UnlessRefused(err)
	}
	values, err := r.Values("@@character_set_client LIKE 'utf8%' AND COALESCE(@@character_set_results, 'utf8') LIKE 'utf8%' "+
		"AND @@character_set_connection LIKE 'utf8%'", "@@explicit_defaults_for_timestamp", "@@show_gipk_in_create_table_and_information_schema")
	if values == nil || values[2] != "1" {
		return "", err
	}
	shown := rewrite.ShownTable{Text: rows[0][1], Mode: r.c.SessionMode(), UTF8: values[0] == "1", ExplicitDefaults: values[1] == "1"}
	shown.FloatDefault = func(column string) string {
		exact, failure := r.Query(table.DefaultQuery("DEFAULT("+column+") + 0e0", column, source.Text()))
		err = cmp.Or(err, state.UnlessRefused(failure))
		if len(exact) != 1 {
			return ""
		}
		return exact[0][0]
	}
	if definition := shown.TemporaryDefinition(); definition != "" && err == nil {
		return head + " " + definition, nil
	}
	return "", err
}
