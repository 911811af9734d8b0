package consistency

import (
	"strings"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/internal/sql/syntax"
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
	change := q.Change()
	switch {
	case change.Unknown:
		return everything
	case change.Accounts:
		return mentioned(ddl.Account, q)
	case change.Global:
		return mentioned(ddl.Global, q)
	}
	for _, o := range change.Objects {
		kinds := []ddl.Kind{o.Kind}
		switch {
		case o.Action&schema.Redefined == 0:
			continue
		case o.Kind == ddl.Function:
			kinds[0] = ddl.Procedure
		case o.Kind == ddl.Table && o.Action == schema.Created:
			kinds = append(kinds, newTable)
		case o.Kind == ddl.Table && o.Action&schema.Renamed != 0: // RENAME TABLE also renames views, and moves triggers
			kinds = append(kinds, ddl.View, ddl.Trigger)
		}
		for _, kind := range kinds {
			list = append(list, subject{kind, scopeName(o.Name.Schema), scopeName(o.Name.Name)})
		}
	}
	return list
}

// maxName is the greatest number of characters in the name of an account or another object.
const maxName = 64

// mentioned takes each word of a statement that could be a name for a subject of the given kind.
// That needs no grammar of GRANT, and a word that names nothing selects no rows.
func mentioned(kind ddl.Kind, q queryevent.Query) (list []subject) {
	s := syntax.ParseWhole(q.Text, q.Mode)
	if s.Mentions("current_user") {
		return []subject{{kind: kind}}
	}
	for _, value := range s.Values() {
		if name := strings.TrimSpace(q.ToUTF8(value)); utf8.RuneCountInString(name) <= maxName {
			list = append(list, subject{kind: kind, name: scopeName(name)})
		}
	}
	return list
}
