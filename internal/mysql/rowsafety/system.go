package rowsafety

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/systemschema"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/builtin"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// CheckSystemSchema returns the error with which to refuse a sequence of statements, or nil if they
// are allowed. It refuses a statement that changes the mysql schema, or that defines a stored
// program or view that can change that schema. It also refuses a GRANT of a dynamic privilege that
// clients cannot have.
func (s Session) CheckSystemSchema(statements ...*syntax.Statement) (refusal *wire.Error, err error) {
	f := systemFinder{session: s, columns: map[schema.Name][]schema.Column{}}
	f.sequence(statements, s.Schema)
	if f.withheld != "" {
		return f.withheld.Refusal(), f.err
	}
	exact := slices.IndexFunc(f.changes, func(c systemschema.Change) bool { return c.Schema == systemschema.Name })
	switch {
	case exact >= 0:
		return f.changes[exact].Refusal(), f.err
	case len(f.changes) > 0 && f.foldsNames():
		return f.changes[0].Refusal(), f.err
	}
	return nil, f.err
}

// maxQuoting limits how deeply statements can be quoted in each other. Each level is read again.
const maxQuoting = 16

// systemFinder collects the changes that statements make to the mysql schema.
type systemFinder struct {
	session  Session
	changes  []systemschema.Change
	withheld systemschema.Privilege // a granted privilege that clients cannot have
	columns  map[schema.Name][]schema.Column
	dynamic  bool  // a PREPARE has been found
	quoting  int   // the number of literals that enclose the current statement
	err      error // the error of the last query that failed
}

// foldsNames reports whether lower_case_table_names is set, or cannot be read.
func (f *systemFinder) foldsNames() bool {
	rows, err := f.session.list("", "@@lower_case_table_names")
	f.err = cmp.Or(err, f.err)
	return len(rows) == 0 || rows[0][0] != "0"
}

// sequence examines the statements that a client has sent.
func (f *systemFinder) sequence(statements []*syntax.Statement, defaultSchema string) {
	for _, s := range statements {
		defaultSchema = s.SchemaAfter(defaultSchema)
		if p, _ := s.Preparation(); p.Variable != "" {
			f.prepared(defaultSchema)
		}
		f.statement(s, defaultSchema)
		own := defaultSchema
		if body := s.Body(); body != nil && s.DDL != nil {
			own = cmp.Or(s.DDL.Object().Schema, defaultSchema)
			for nested := range body.All() {
				f.statement(nested, own)
			}
		}
		if s.Unknown && (s.Kind == syntax.Other || s.Body() != nil || (s.DDL != nil && s.DDL.Kind == ddl.View)) {
			for _, n := range s.MayName() {
				f.add("unrecognized", qualified(n, own), "a statement that the proxy cannot read must not name that schema")
			}
		}
	}
	for i := 0; i < len(statements) && (f.session.Dynamic || f.dynamic); i++ {
		f.literals(statements[i])
	}
}

// prepared examines the text of the next statement PREPARE ... FROM @variable.
func (f *systemFinder) prepared(defaultSchema string) {
	if len(f.session.Prepared) == 0 {
		return
	}
	p := f.session.Prepared[0]
	f.session.Prepared = f.session.Prepared[1:]
	mode := f.session.Mode
	mode.Encoding = sqltext.UTF8
	s := syntax.ParseText(p.Text, mode)
	if p.Approximate {
		// An unknown part can be a qualified name, so it counts only if the text itself names the schema.
		inSchema := systemFinder{session: f.session, columns: f.columns}
		inSchema.statement(s, defaultSchema)
		if slices.ContainsFunc(inSchema.changes, func(c systemschema.Change) bool { return strings.Contains(c.Table, UnknownPart) }) {
			defaultSchema = ""
		}
		if slices.ContainsFunc(s.GlobalGrants(defaultSchema), func(name string) bool { return strings.Contains(strings.ToLower(name), UnknownPart) }) {
			return
		}
	}
	f.dynamicSQL(s, defaultSchema)
}

// literals checks each string literal as a statement, because dynamic SQL might execute it. It passes no
// default schema, so that only names of the form schema.table count. A literal may be only a fragment of a
// statement: in CONCAT('DROP TABLE a', @rest), "a" may be the start of a schema name rather than a table.
func (f *systemFinder) literals(s *syntax.Statement) {
	for text := range s.Strings() {
		f.quoted(text, "")
	}
}

// quoted examines the statement in a string literal.
func (f *systemFinder) quoted(text, defaultSchema string) {
	if f.quoting == maxQuoting {
		f.changes = append(f.changes, systemschema.Change{Command: "PREPARE", Schema: systemschema.Name, Hint: "quote dynamic SQL less deeply"})
		return
	}
	f.quoting++
	f.dynamicSQL(syntax.ParseText(text, f.session.Mode), defaultSchema)
	f.quoting--
}

func (f *systemFinder) dynamicSQL(s *syntax.Statement, defaultSchema string) {
	f.statement(s, defaultSchema)
	if s.Kind == syntax.Call { // the procedure may execute its arguments in turn
		f.literals(s)
	}
}

// grant examines a GRANT statement. If the statement grants a dynamic privilege that clients cannot
// have, grant stores that privilege in f.withheld. There is no need to do so if the statement also
// grants a forbidden static privilege, such as SUPER, because the server itself then refuses the
// statement.
func (f *systemFinder) grant(s *syntax.Statement, defaultSchema string) {
	if all := systemschema.Withheld(s, defaultSchema); len(all) > 0 && !slices.ContainsFunc(all, systemschema.Privilege.Static) {
		f.withheld = all[0]
	}
}

func (f *systemFinder) add(command string, table schema.Name, hint string) {
	if strings.EqualFold(table.Schema, systemschema.Name) && table.Name != "" {
		f.changes = append(f.changes, systemschema.Change{Command: command, Schema: table.Schema, Table: table.Name, Hint: hint})
	}
}

// statement examines one statement, but not those that are nested in it.
func (f *systemFinder) statement(s *syntax.Statement, defaultSchema string) {
	f.rows(s, defaultSchema)
	f.grant(s, defaultSchema)
	if p, ok := s.Preparation(); ok {
		f.dynamic = true
		f.quoted(p.Text, defaultSchema)
	}
	for _, verb := range []string{"install", "uninstall"} {
		switch {
		case s.Begins(verb, "component"):
			f.add(strings.ToUpper(verb), schema.Name{Schema: systemschema.Name, Name: "component"},
				"components other than validate_password are not supported; for an audit log, set access_log.enabled")
		case s.Begins(verb, "plugin"):
			f.add(strings.ToUpper(verb), schema.Name{Schema: systemschema.Name, Name: "plugin"},
				"each node loads the plugins in its engine.options.plugin_load_add")
		}
	}
	f.changes = append(f.changes, systemschema.Definitions(s, defaultSchema)...)
	switch d := s.DDL; {
	case d == nil:
	case d.Is(ddl.Create, ddl.Table) && d.Temporary: // refused, because writes to it would look like writes to a system table
		f.add("CREATE", schema.Name{Schema: cmp.Or(d.Object().Schema, defaultSchema), Name: d.Object().Name}, "")
	case d.Kind == ddl.View:
		f.view(s, defaultSchema)
	}
}

// rows examines a statement that changes rows.
func (f *systemFinder) rows(s *syntax.Statement, defaultSchema string) {
	tables := writtenBy(s)
	for _, c := range changesOf(tables, defaultSchema) {
		if !strings.EqualFold(c.table.Schema, systemschema.Name) {
			continue
		}
		// In a multiple-table UPDATE, an unqualified column can belong to any of the tables. Count
		// the change only if this system table has the column.
		if c.column == anyColumn || len(tables) == 1 || f.hasColumn(c.table, c.column) {
			f.add(strings.ToUpper(c.event), c.table, "")
		}
	}
}

func (f *systemFinder) hasColumn(table schema.Name, wanted string) bool {
	columns, read := f.columns[table]
	if !read {
		var err error
		columns, err = schema.Loader(f.session.list).Columns(table)
		f.columns[table] = columns
		if err != nil && !errors.Is(err, schema.ErrNotFound) {
			f.err = err
		}
	}
	return slices.ContainsFunc(columns, func(c schema.Column) bool { return strings.ToLower(c.Name) == wanted })
}

// view examines the definition of a view. If the view would be updatable, clients could write to
// its tables through it, so each of those tables that is in the mysql schema is recorded as
// changed. The rules are those of "Updatable and Insertable Views" in the MySQL manual.
func (f *systemFinder) view(s *syntax.Statement, defaultSchema string) {
	aggregates := func(c syntax.Routine) bool {
		return c.Block == s.Main && builtin.Lookup(c.Text(), builtin.Oldest).Has(builtin.Aggregate)
	}
	if !s.Mergeable() || slices.ContainsFunc(s.Calls, aggregates) {
		return
	}
	for _, t := range s.Tables {
		if t.Block == s.Main {
			f.add("CREATE VIEW", qualified(t.Name, defaultSchema), "the view would be updatable; define it with ALGORITHM = TEMPTABLE")
		}
	}
}
