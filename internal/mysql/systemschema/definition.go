package systemschema

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// Name is the name of MySQL's system schema.
const Name = "mysql"

const accountsHint = "use CREATE USER, ALTER USER, GRANT and REVOKE for accounts, and another database for your own objects"

// Change is a change to the mysql schema.
type Change struct {
	Command string // the denied command, such as UPDATE
	Schema  string // the schema's name as written
	Table   string // empty if the change is not to a table or view
	Hint    string // what the client can do instead; empty selects the default hint
}

// Refusal returns the error for the client. It has the code that MySQL uses for a missing privilege.
func (c Change) Refusal() *wire.Error {
	code, object := uint16(wire.CodeDatabaseAccessDenied), "database '"+Name+"'"
	if c.Table != "" {
		code, object = wire.CodeTableAccessDenied, "table '"+Name+"."+c.Table+"'"
	}
	return &wire.Error{Code: code, State: "42000", Message: fmt.Sprintf("phxsql: %s command denied for %s: %s", c.Command, object, c.reason())}
}

// EmptiesLog reports whether the change is the one that a rewrite.TruncateProcedure makes.
func (c Change) EmptiesLog() bool {
	return c.Command == "TRUNCATE" && slices.Contains(rewrite.LogTables, c.Table)
}

func (c Change) reason() string {
	hint := accountsHint
	switch {
	case c.Hint != "":
		hint = c.Hint
	case strings.HasPrefix(c.Table, "time_zone"):
		return "no action is needed, because the cluster loads and updates the time zone tables itself"
	case slices.Contains(rewrite.LogTables, c.Table):
		hint = "to empty the table, use CALL mysql." + rewrite.TruncateProcedure(c.Table) + "()"
	}
	return "clients cannot change the mysql schema (hint: " + hint + ")"
}

func isName(schema string) bool { return strings.EqualFold(schema, Name) }

// Definitions returns the changes that a DDL statement makes to the mysql schema. The parameter
// current is the default schema.
//
// Table maintenance statements, temporary tables and scheduled events do not count, because they
// change neither privileges nor anything that the node uses. The server itself refuses triggers in
// the schema.
func Definitions(s *syntax.Statement, current string) (changes []Change) {
	d := s.DDL
	switch {
	case d == nil, !slices.Contains([]ddl.Verb{ddl.Create, ddl.Alter, ddl.Drop, ddl.Rename, ddl.Truncate}, d.Verb),
		d.Temporary, d.Kind == ddl.Event, d.Kind == ddl.Trigger, d.Is(ddl.Create, ddl.Database):
		return nil
	case s.LoadsFunction():
		return []Change{{Command: "CREATE FUNCTION", Schema: Name, Hint: "use a stored function instead of a loadable function"}}
	}
	command := strings.ToUpper(string(d.Verb))
	add := func(command, schema, table string) {
		if isName(schema) {
			changes = append(changes, Change{Command: command, Schema: schema, Table: table})
		}
	}
	for _, t := range s.Tables {
		switch {
		case t.Role == syntax.Defines:
			add(command, cmp.Or(t.Schema, current), t.Name.Name)
		case t.Role == syntax.Refers && len(d.Clauses) > 0: // not the source of LIKE
			add("REFERENCES", t.Schema, t.Name.Name)
		}
	}
	if len(d.Objects) > 0 && len(d.Tables()) == 0 {
		add(command, cmp.Or(d.Object().Schema, current), "")
	}
	if d.Unknown {
		add(command, current, "")
	}
	if d.Unknown || (s.Unknown && len(d.Clauses) > 0 && s.Source == nil) { // the unread part can have more tables
		for _, n := range s.MayName() {
			add(command, n.Schema, n.Name)
		}
	}
	return changes
}
