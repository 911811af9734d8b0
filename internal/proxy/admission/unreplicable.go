package admission

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/programs"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/builtin"
	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// review checks whether the statements of a command can be replicated. It tracks the session
// changes that earlier statements of the same command would make.
type review struct {
	c *state.Command
	state.Inspection
	ansi bool   // a statement may have set sql_mode to ANSI
	role string // the argument of a SET ROLE

	assigned  []string // system variables that earlier statements of the command assign
	redefined []string // prepared statements that earlier statements of the command redefine
	// temporaries holds the temporary tables that earlier statements of the command create. The key
	// is a table's name, and the value is its CREATE statement.
	temporaries map[string]*syntax.Statement

	program     *programs.Body // the stored program that has the current statement, or nil
	programMode sqltext.Mode
}

const ignoreStopwords = "innodb_ft_ignore_stopwords" // a variable of Percona Server

var errIgnoresStopwords = state.Unsupported(ignoreStopwords+" is not replicated, so followers would index other words",
	"set innodb_ft_enable_stopword = OFF before you create the index")

// refuseUnreplicable returns a *wire.Error if the command contains a statement that cannot be
// replicated. The master would accept such a statement, but the followers would stop or diverge.
func refuseUnreplicable(c *state.Command, script *sqltext.Script, conn state.Conn) error {
	r := review{c: c, Inspection: c.Inspect(conn)}
	var err error
	if c.Code() == wire.ComStmtExecute && c.Analysis.Has(statement.Other, statement.RenameTable, statement.CreateTemporary, statement.Compound) {
		err = r.samePreparation(c.Executes())
	}
	if err == nil {
		err = r.statements(c.Analysis)
	}
	if err == nil && c.Analysis.Has(statement.Compound) {
		err = r.unanalyzed(scriptOf(c, script))
	}
	return cmp.Or(r.Restore(), err)
}

// samePreparation refuses to execute a prepared DDL statement if the session's current settings
// would parse its text differently. The master executes the statement as it was parsed at
// preparation, but logs the text with the current settings. Followers would therefore execute a
// different statement.
func (r *review) samePreparation(p *state.Preparation) error {
	if p == nil || !p.SettingsKnown() || len(p.Analysis.Statements) != 1 {
		return nil
	}
	then, now := p.Modes()
	t := p.Analysis.Statements[0].Tokens
	changed := func(name string) bool { return p.Changed(name) || slices.Contains(r.assigned, name) }
	has := func(words ...string) bool {
		return slices.ContainsFunc(t, func(k sqltext.Token) bool { return k.Is(words...) })
	}
	var setting string
	switch {
	case !t.Is(0, "create", "alter"):
		return nil
	case changed("default_week_format") && has("week"):
		setting = "default_week_format"
	case p.Changed("character_set_client") && !charset.IsASCII(p.Text):
		setting = "the character set"
	case then.NoBackslashEscapes != now.NoBackslashEscapes && strings.Contains(p.Text, `\`),
		then.ANSIQuotes != now.ANSIQuotes && strings.Contains(p.Text, `"`),
		changed("sql_mode") && (has("real") || strings.Contains(p.Text, "||")):
		setting = "sql_mode"
	default:
		return checkPreparedSchedule(t)
	}
	return state.Unsupported(setting+" has changed since this statement was prepared, so followers would parse it differently", "prepare it again")
}

// unanalyzed checks the DDL that the analysis has summarized as a compound statement. That happens after a
// stored program, or after a change of sql_mode or the character set.
func (r *review) unanalyzed(script *sqltext.Script) error {
	analyzed := -1 // the offset of the last statement whose tokens the analysis has
	for i := range r.c.Analysis.Statements {
		if t := r.c.Analysis.Statements[i].Tokens; len(t) > 0 {
			analyzed = t[0].From
		}
	}
	for _, s := range script.Statements {
		if s.Verb.From <= analyzed || !s.Verb.Is(reviewedVerbs...) {
			continue
		}
		if err := r.statement(s.Tokens().Parts()[0]); err != nil {
			return err
		}
	}
	return nil
}

func (r *review) statements(a *statement.Analysis) error {
	for i := range a.Statements {
		var err error
		switch s := &a.Statements[i]; {
		case slices.Contains(s.Variables, ignoreStopwords):
			err = errIgnoresStopwords
		case s.Tokens != nil:
			err = r.statement(s.Tokens)
		case s.Kind == statement.Prepare && s.Source.Kind == sqltext.String:
			err = r.statement(sqltext.Tokenize(s.Source.Value, r.c.Mode))
		case s.Kind == statement.Execute && a == r.c.Analysis && r.c.Named(s.Name) != nil:
			p := r.c.Named(s.Name)
			if !slices.Contains(r.redefined, s.Name) {
				err = r.samePreparation(p)
			}
			if err == nil {
				err = r.statements(p.Analysis)
			}
		case s.Kind == statement.SetRole:
			r.role = s.Name
		case i+1 < len(a.Statements) && slices.Contains(s.Variables, "sql_mode"):
			r.ansi = hasANSI(r.c.Text)
		}
		if err != nil {
			return err
		}
		r.assigned = append(r.assigned, a.Statements[i].Variables...)
		if a.Statements[i].Kind == statement.Prepare {
			r.redefined = append(r.redefined, a.Statements[i].Name)
		}
	}
	return nil
}

func (r *review) statement(t sqltext.Tokens) error {
	d := ddl.Parse(t)
	if err := r.checkDefiner(t, d); err != nil {
		return err
	}
	if err := r.checkGeneratedText(t, d); err != nil {
		return err
	}
	switch {
	case t.Match(0, "xa", "prepare"):
		return checkFormatID(t[2:])
	case t.Is(0, "grant", "revoke"):
		return r.schemaPattern(t)
	case t.Match(0, "rename", "user"):
		return r.warnOfHostName(t)
	case d.Verb != ddl.Create && d.Verb != ddl.Alter:
	case d.Has(ddl.TransferTablespace):
		return state.Unsupported("tablespace files cannot be replicated", "load the table from a dump, or with LOAD DATA LOCAL INFILE")
	case d.Is(ddl.Alter, ddl.Table):
		return checkAddedColumns(d.Clauses)
	case d.Is(ddl.Create, ddl.Table) && d.Temporary:
		if r.temporaries == nil {
			r.temporaries = map[string]*syntax.Statement{}
		}
		r.temporaries[d.Object().Name] = syntax.Parse(t)
	case d.Is(ddl.Create, ddl.Table):
		create := syntax.Parse(t)
		if source, ok := create.Like(); ok {
			return r.checkCreateTableLike(source)
		}
		return r.checkCreateTableSelect(create)
	case d.Kind == ddl.Event:
		return checkSchedule(t)
	case d.Kind == ddl.Account:
		return cmp.Or(checkCertificate(t, r.mode()), r.emptyPassword(t), r.warnOfHostName(t))
	case d.Is(ddl.Create, ddl.Procedure, ddl.Function):
		return r.creatorGrants(cmp.Or(d.Object().Schema, r.c.Schema))
	}
	return nil
}

// checkDefiner refuses a statement that defines a view or a stored program, if the name of the
// implicit definer cannot be replicated. The server adds a DEFINER clause in UTF-8 to the statement
// in the binary log, although the rest of the statement is in the client's character set. The node
// corrects this by converting the name; see queryevent.RepairText. The correction is
// impossible if the client's character set cannot represent the name, or needs more bytes for it.
func (r *review) checkDefiner(t sqltext.Tokens, d ddl.Statement) error {
	mode, altersView := r.mode(), d.Is(ddl.Alter, ddl.View)
	if mode.Encoding == sqltext.UTF8 || r.program != nil || slices.Contains(r.assigned, "character_set_client") ||
		(!altersView && !d.Is(ddl.Create, ddl.View, ddl.Procedure, ddl.Function, ddl.Trigger, ddl.Event)) {
		return nil
	}
	definer := "CURRENT_USER()"
	if i := t.Find(0, "definer"); i >= 0 && i < d.Keyword && t.Is(i+1, "=") {
		if !t.Is(i+2, "current_user") {
			return nil
		}
	} else {
		view := d.Object()
		if altersView { // the view keeps its definer
			schema := "DATABASE()"
			if view.Schema != "" {
				schema = mode.Text(view.Schema)
			}
			definer = "(SELECT definer FROM information_schema.views WHERE table_schema = " + schema + " AND table_name = " + mode.Text(view.Name) + ")"
		}
	}
	values, err := r.Values(definer, "@@character_set_client")
	if values == nil || charset.IsASCII(values[0]) {
		return err
	}
	converted := "CONVERT(" + definer + " USING " + values[1] + ")"
	fits, err := r.Values("IF(LENGTH(" + converted + ") <= " + strconv.Itoa(len(values[0])) + ", " + converted + ", '')")
	if fits == nil || fits[0] == values[0] {
		return err
	}
	return state.Unsupported("the definer's name cannot be replicated in the character set "+values[1], "use SET NAMES utf8mb4")
}

// checkAddedColumns refuses a new column whose default value depends on the session. Each server,
// and each restore, would fill the existing rows with the value from its own applier's session.
// MySQL itself already refuses some functions of this kind, such as USER().
func checkAddedColumns(clauses []ddl.Clause) error {
	for _, clause := range clauses {
		for i, t := 1, clause.Definition; clause.Op == ddl.AddColumn && i < len(t); i++ {
			if callAt(t, i).Has(builtin.Unguarded) {
				return state.Unsupported("a new column cannot be filled with "+strings.ToUpper(t[i].Value())+"(), which differs on followers and in a restore",
					"add the column first, then use ALTER COLUMN ... SET DEFAULT")
			}
		}
	}
	return nil
}

// callAt returns the traits of the built-in function whose call may begin at token i, even if its
// name is quoted. It returns zero for other tokens.
func callAt(t sqltext.Tokens, i int) builtin.Traits {
	if !t[i].IsName() || !t.Is(i+1, "(") || t.Is(i-1, ".", "references") {
		return 0
	}
	return builtin.Lookup(t[i].Value(), builtin.Newest)
}

// checkFormatID refuses an XA identifier whose format ID does not fit into the signed 32-bit field
// of the XA_PREPARE event.
func checkFormatID(xid sqltext.Tokens) error {
	parts := xid.Split(",")
	if len(parts) != 3 {
		return nil
	}
	last := parts[2].At(len(parts[2]) - 1)
	digits, base := strings.TrimPrefix(last.Value(), "0x"), 10
	if last.Kind == sqltext.String || digits != last.Value() {
		base = 16
	}
	if id, err := strconv.ParseUint(digits, base, 64); err != nil || id <= math.MaxInt32 {
		return nil //nolint:nilerr // the server reports it
	}
	return state.Unsupported("an XA transaction with a format ID above 2147483647 cannot be replicated", "roll it back, and use a lower format ID")
}

// checkCertificate refuses CREATE USER and ALTER USER if a REQUIRE value needs escaping, because
// the server logs these values unescaped. It also refuses REQUIRE CIPHER.
func checkCertificate(t sqltext.Tokens, mode sqltext.Mode) error {
	for i := t.Find(2, "require"); i >= 0 && i < len(t); i++ {
		switch value := t.At(i + 1).Value(); {
		case !t.Is(i, "subject", "issuer", "cipher"):
		case t.Is(i, "cipher") && value != "":
			return state.Unsupported("REQUIRE CIPHER cannot be enforced, because the server does not see the client's cipher",
				"use REQUIRE SSL, and restrict all clients with tls_version and ssl_cipher")
		case strings.Contains(value, "'"):
			return state.Unsupported("a REQUIRE value with an apostrophe cannot be replicated", "use REQUIRE X509, or another certificate")
		case strings.Contains(value, `\`) && !mode.NoBackslashEscapes:
			return state.Unsupported("a REQUIRE value with a backslash cannot be replicated in this SQL mode", "use NO_BACKSLASH_ESCAPES")
		}
	}
	return nil
}

// emptyPassword refuses an ALTER USER that sets an empty password on MySQL 8.4. That version logs
// the statement in a form that expires the password on the followers.
func (r *review) emptyPassword(t sqltext.Tokens) error {
	empty := false
	for i := range t {
		empty = empty || (t.Is(i, "by", "as") && t.At(i+1).Kind == sqltext.String && t[i+1].Value() == "")
	}
	if !empty || !t.Is(0, "alter") {
		return nil
	}
	version, err := r.Values("@@version")
	if len(version) == 0 || !strings.HasPrefix(version[0], "8.") {
		return err
	}
	return state.Unsupported("this ALTER USER would expire the empty password on the followers", "use SET PASSWORD FOR account = ''")
}

// checkSchedule refuses CREATE EVENT and ALTER EVENT if the schedule could differ between members,
// because each server evaluates the schedule itself.
func checkSchedule(t sqltext.Tokens) error {
	const differs = builtin.Local | builtin.Random | builtin.ReadsSession | builtin.Locks
	for i := t.Find(0, "schedule"); i >= 0 && i < len(t) && !t.Is(i, "do"); i++ {
		if callAt(t, i).Has(differs) && !t.Is(i, "rand", "last_insert_id") { // the server logs the inputs of these two
			return state.Unsupported("the schedule of an event cannot use "+strings.ToUpper(t[i].Value())+"(), which has another value on followers",
				"use NOW() or a constant")
		}
	}
	return nil
}
