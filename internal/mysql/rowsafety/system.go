package rowsafety

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/systemschema"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/builtin"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// CheckSystemSchema returns the error with which to refuse an SQL text, or nil if the text is
// allowed. It refuses a text that changes the mysql schema, or that defines a stored program or
// view that can change that schema. It also refuses a GRANT of a dynamic privilege that clients
// cannot have.
func (s Session) CheckSystemSchema(text string) (refusal *wire.Error, err error) {
	f := systemFinder{session: s}
	f.text(sqltext.Tokenize(text, s.Mode), s.Schema)
	if f.withheld != "" {
		return f.withheld.Refusal(), f.err
	}
	for _, c := range f.changes {
		if c.Schema == systemschema.Name || f.value("@@lower_case_table_names") != "0" {
			return c.Refusal(), f.err
		}
	}
	return nil, f.err
}

// systemFinder collects the changes that statements make to the mysql schema.
type systemFinder struct {
	session  Session
	changes  []systemschema.Change
	withheld systemschema.Privilege // a granted privilege that clients cannot have
	err      error                  // the error of the last query that failed
}

// value evaluates an expression in the session. It returns "" if that fails.
func (f *systemFinder) value(expression string) string {
	rows, err := f.session.list("", expression)
	if err != nil {
		f.err = err
	}
	if len(rows) == 0 {
		return ""
	}
	return rows[0][0]
}

// prepared examines the text of the next statement PREPARE ... FROM @variable.
func (f *systemFinder) prepared(schema string) {
	if len(f.session.Prepared) == 0 {
		return
	}
	p := f.session.Prepared[0]
	f.session.Prepared = f.session.Prepared[1:]
	mode := f.session.Mode
	mode.Encoding = sqltext.UTF8
	s := sqltext.Tokenize(p.Text, mode)
	if p.Approximate {
		// An unknown part can be a qualified name, so it counts only if the text itself names the schema.
		inSchema := systemFinder{session: f.session}
		inSchema.statement(s, schema)
		if slices.ContainsFunc(inSchema.changes, func(c systemschema.Change) bool { return strings.Contains(c.Table, UnknownPart) }) {
			schema = ""
		}
		if s.Is(0, "grant") && strings.Contains(s[:max(s.Find(1, "on"), 0)].Join(), UnknownPart) {
			return
		}
	}
	f.statement(s, schema)
	if s.Is(0, "call") { // the procedure may execute its arguments
		f.literals(s)
	}
}

// text examines a sequence of statements.
func (f *systemFinder) text(tokens sqltext.Tokens, schema string) {
	for _, s := range rewrite.Split(tokens) {
		if s.Is(0, "use") {
			schema = s.At(1).Value()
		}
		if PreparesVariable(s) {
			f.prepared(schema)
		}
		f.statement(s, schema)
		if s.DefinesProgram() {
			d := ddl.Parse(s)
			d.Resolve(schema, nil)
			f.body(rewrite.Body(s), d.Object().Schema)
		}
	}
	if !f.session.Dynamic && tokens.Find(0, "prepare") < 0 {
		return
	}
	f.literals(tokens)
}

// literals checks each string literal as a statement, because dynamic SQL might execute it. It passes no
// default schema, so that only names of the form schema.table count. A literal may be only a fragment of a
// statement: in CONCAT('DROP TABLE a', @rest), "a" may be the start of a schema name rather than a table.
func (f *systemFinder) literals(tokens sqltext.Tokens) {
	for _, t := range tokens {
		if t.Kind != sqltext.String {
			continue
		}
		s := sqltext.Tokenize(t.Value(), f.session.Mode)
		f.statement(s, "")
		if s.Is(0, "call") { // the procedure may execute its arguments in turn
			f.literals(s)
		}
	}
}

// body examines the body of a stored program.
func (f *systemFinder) body(s sqltext.Tokens, schema string) {
	f.rows(s, schema)
	handler := 0 // the index of the statement of the last DECLARE ... HANDLER
	for i := range s {
		if s.Match(i, "handler", "for") {
			handler = rewrite.AfterConditions(s, i+2)
		}
		begins := i == 0 || i == handler || s.Is(i-1, ";", "begin", "then", "else", "do", "loop", "repeat")
		if begins && s.Is(i, "create", "alter", "drop", "rename", "truncate", "install", "uninstall", "prepare") && !s.Is(i+1, "(") {
			f.statement(before(s.From(i), ";"), schema)
		}
		if s.Match(i, "grant") && !s.Is(i+1, "option") {
			f.grant(before(s.From(i), ";"), schema)
		}
	}
}

// grant examines a GRANT statement. If the statement grants a dynamic privilege that clients cannot
// have, grant stores that privilege in f.withheld. There is no need to do so if the statement also
// grants a forbidden static privilege, such as SUPER, because the server itself then refuses the
// statement.
func (f *systemFinder) grant(s sqltext.Tokens, schema string) {
	if all := systemschema.Withheld(s, schema); len(all) > 0 && !slices.ContainsFunc(all, systemschema.Privilege.Static) {
		f.withheld = all[0]
	}
}

func (f *systemFinder) add(command string, table name, hint string) {
	if strings.EqualFold(table.schema, systemschema.Name) && table.name != "" {
		f.changes = append(f.changes, systemschema.Change{Command: command, Schema: table.schema, Table: table.name, Hint: hint})
	}
}

// statement examines one statement, but not the body of a stored program that it defines.
func (f *systemFinder) statement(s sqltext.Tokens, schema string) {
	switch d := ddl.Parse(s); {
	case s.Is(0, "insert", "replace", "update", "delete", "with"):
		f.rows(s, schema)
	case s.Is(0, "grant"):
		f.grant(s, schema)
	case s.Is(0, "load"):
		if into := s.Find(0, "into"); into >= 0 {
			table, _ := nameAt(s, s.Skip(into+1, "table"), schema)
			f.add("INSERT", table, "")
		}
	case s.Is(0, "install", "uninstall") && s.Is(1, "component"):
		f.add(strings.ToUpper(s[0].Text), name{systemschema.Name, "component"},
			"components other than validate_password are not supported; for an audit log, set access_log.enabled")
	case s.Is(0, "install", "uninstall") && s.Is(1, "plugin"):
		f.add(strings.ToUpper(s[0].Text), name{systemschema.Name, "plugin"}, "each node loads the plugins in its engine.options.plugin_load_add")
	case s.Is(0, "prepare") && s.At(3).Kind == sqltext.String:
		f.statement(sqltext.Tokenize(s[3].Value(), f.session.Mode), schema)
	case d.Is(ddl.Create, ddl.Table) && d.Temporary: // refused, because writes to it would look like writes to a system table
		d.Resolve(schema, nil)
		f.add("CREATE", nameOf(d.Object()), "")
	default:
		f.changes = append(f.changes, systemschema.Definitions(s, schema)...)
		if d.Kind == ddl.View && d.Verb != ddl.Drop && s[:d.Keyword].Find(0, "temptable") < 0 {
			f.view(s.From(s.Find(d.Next, "as")+1), schema)
		}
	}
}

// rows examines statements that change rows.
func (f *systemFinder) rows(s sqltext.Tokens, schema string) {
	b := readBody(s, schema)
	for _, c := range b.changes {
		if !strings.EqualFold(c.table.schema, systemschema.Name) {
			continue
		}
		// In a multiple-table UPDATE, an unqualified column can belong to any of the tables. Count
		// the change only if this system table has the column.
		if c.event != updates || len(b.tables) == 1 || f.hasColumn(c.table, c.column) {
			f.add(strings.ToUpper(c.event), c.table, "")
		}
	}
}

func (f *systemFinder) hasColumn(table name, wanted string) bool {
	columns, err := f.session.columns(table)
	if err != nil {
		f.err = err
	}
	return slices.ContainsFunc(columns, func(c column) bool { return c.name == wanted })
}

// view examines the query of a CREATE VIEW. If the view would be updatable, clients could write to
// its tables through it, so each of those tables that is in the mysql schema is recorded as
// changed. The rules are those of "Updatable and Insertable Views" in the MySQL manual.
func (f *systemFinder) view(s sqltext.Tokens, schema string) {
	for s.Is(0, "(") && s.Find(0, "union", "except", "intersect") < 0 {
		s = s[1:max(s.SkipParentheses(0)-1, 1)]
	}
	from := s.Find(0, "from", "table")
	if from < 0 || s.Find(0, "distinct", "distinctrow", "group", "having", "limit", "union", "except", "intersect") >= 0 {
		return
	}
	for i := 0; i < from; i++ {
		// Skip subqueries, because only the outer query's aggregate functions count. Parentheses
		// hold a subquery if they contain SELECT or ORDER BY, not necessarily as the first word.
		if s.Is(i, "(") && s[:s.SkipParentheses(i)].Find(i+1, "select", "order") >= 0 {
			i = max(s.SkipParentheses(i)-1, i)
		} else if s.Is(i+1, "(") && (s.Is(i, "over") || builtin.Lookup(s[i].Text, builtin.Oldest).Has(builtin.Aggregate)) {
			return
		}
	}
	for _, r := range references(before(s.From(from+1), "where", "order", "window"), schema) {
		f.add("CREATE VIEW", r.table, "the view would be updatable; define it with ALGORITHM = TEMPTABLE")
	}
}
