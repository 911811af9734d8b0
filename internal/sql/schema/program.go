package schema

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/ddl"
)

// Program describes a procedure, a function, a trigger, a view or a scheduled event.
type Program struct {
	Kind ddl.Kind
	Name Name
	// Body is the code, or the query of a view. It is empty if the account may not see it. The
	// string literals of code have lost their escape characters, so it cannot recreate the program.
	Body    string
	SQLMode string // empty for a view
	// Language is "SQL", unless a routine is written in another language.
	Language string

	// Table is the table of a trigger, and Event is "insert", "update" or "delete".
	Table  Name
	Event  string
	Before bool

	Updatable bool // of a view
}

// programSources has, for each kind of program, its table, and the expressions for the
// schema, name, body, SQL mode and further attributes.
var programSources = []struct {
	kinds       []ddl.Kind
	from        string
	expressions []string
}{
	{[]ddl.Kind{ddl.Function, ddl.Procedure}, "routines",
		[]string{"routine_schema", "routine_name", "routine_definition", "sql_mode", "routine_type", "external_language"}},
	{[]ddl.Kind{ddl.Trigger}, "triggers",
		[]string{"trigger_schema", "trigger_name", "action_statement", "sql_mode", "event_object_table", "event_manipulation", "action_timing"}},
	{[]ddl.Kind{ddl.View}, "views", []string{"table_schema", "table_name", "view_definition", "NULL", "is_updatable"}},
	{[]ddl.Kind{ddl.Event}, "events", []string{"event_schema", "event_name", "event_definition", "sql_mode"}},
}

// Programs returns the programs of the given kinds, or of all kinds if none is given. They are
// sorted by name and kind. It omits those that MySQL installs in the sys schema.
func (l Loader) Programs(kinds ...ddl.Kind) ([]Program, error) { return l.programs("", kinds...) }

// Triggers returns the triggers of a table, sorted by name.
func (l Loader) Triggers(table Name) ([]Program, error) {
	return l.programs(named("event_object_schema", "event_object_table", table), ddl.Trigger)
}

func (l Loader) programs(condition string, kinds ...ddl.Kind) (programs []Program, err error) {
	wanted := func(k ddl.Kind) bool { return len(kinds) == 0 || slices.Contains(kinds, k) }
	for _, source := range programSources {
		if !slices.ContainsFunc(source.kinds, wanted) {
			continue
		}
		rows, err := l(fmt.Sprintf("FROM information_schema.%s WHERE (%s <> 'sys' OR definer <> 'mysql.sys@localhost')%s",
			source.from, source.expressions[0], condition), source.expressions...)
		if err != nil {
			return nil, fmt.Errorf("list %s: %w", source.from, err)
		}
		for _, r := range rows {
			if p := programOf(source.kinds[0], r); wanted(p.Kind) {
				programs = append(programs, p)
			}
		}
	}
	slices.SortFunc(programs, func(a, b Program) int { return cmp.Or(a.Name.Compare(b.Name), cmp.Compare(a.Kind, b.Kind)) })
	return programs, nil
}

func programOf(kind ddl.Kind, r []string) Program {
	p := Program{Kind: kind, Name: Name{r[0], r[1]}, Body: r[2], SQLMode: r[3], Language: "SQL"}
	switch kind {
	case ddl.Function, ddl.Procedure:
		p.Kind, p.Language = ddl.Kind(strings.ToLower(r[4])), cmp.Or(r[5], p.Language)
	case ddl.Trigger:
		p.Table = Name{r[0], r[4]}
		p.Event, p.Before = strings.ToLower(r[5]), r[6] == "BEFORE"
	case ddl.View:
		p.Updatable = r[4] == "YES"
	default:
	}
	return p
}
