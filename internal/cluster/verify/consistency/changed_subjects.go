package consistency

import (
	"strings"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// subject is a schema object or account that a statement may have changed. Its schema and name have
// the form of those in a Scope. Procedures and functions both have the kind ddl.Procedure.
type subject struct {
	kind         ddl.Kind
	schema, name string
}

// everything lists the subjects of a statement that is not understood.
var everything = []subject{
	{kind: ddl.Database}, {kind: ddl.Table}, {kind: newTable}, {kind: ddl.View}, {kind: ddl.Trigger}, {kind: ddl.Procedure},
	{kind: ddl.Library}, {kind: ddl.Event}, {kind: ddl.Account}, {kind: ddl.Global},
}

// subjectsOf returns what a logged statement may have changed. It may return too much. Unless it
// recognizes the statement, it returns everything.
func subjectsOf(q queryevent.Query) (list []subject) {
	d, first := q.DDL(), sqltext.Head(q.Text, q.Mode, 1)
	switch {
	case d.Kind == ddl.Account, first.Is(0, "grant", "revoke", "set"):
		return mentioned(ddl.Account, q)
	case d.Kind == ddl.Global:
		return mentioned(ddl.Global, q)
	case first.Is(0, "flush", "analyze", "optimize", "repair", "truncate"), d.Temporary:
		return nil
	case d.Unknown, d.Verb == ddl.NotDDL:
		return everything
	}
	add := func(kind ddl.Kind, names ...ddl.Name) {
		for _, n := range names {
			list = append(list, subject{kind, scopeName(n.Schema), scopeName(n.Name)})
		}
	}
	switch d.Kind {
	case ddl.Table, ddl.Index:
		add(ddl.Table, d.Tables()...)
		if d.Is(ddl.Create, ddl.Table) {
			add(newTable, d.Tables()...)
		}
		for _, r := range d.Renames { // RENAME TABLE also renames views, and moves triggers
			add(ddl.View, r.Old, r.New)
			add(ddl.Trigger, r.New)
		}
	case ddl.Function:
		add(ddl.Procedure, d.Objects...)
	default:
		add(d.Kind, d.Objects...)
		for _, r := range d.Renames {
			add(d.Kind, r.New)
		}
	}
	return list
}

// maxName is the greatest number of characters in the name of an account or another object.
const maxName = 64

// mentioned takes each token of a statement that could be a name for a subject of the given kind.
// That needs no grammar of account statements, and a token that names nothing selects no rows.
func mentioned(kind ddl.Kind, q queryevent.Query) (list []subject) {
	for _, t := range sqltext.Tokenize(q.Text, q.Mode) {
		if t.Is("current_user") {
			return []subject{{kind: kind}}
		}
		name := strings.TrimSpace(q.ToUTF8(t.Value()))
		if t.Kind != sqltext.Symbol && utf8.RuneCountInString(name) <= maxName {
			list = append(list, subject{kind: kind, name: scopeName(name)})
		}
	}
	return list
}
