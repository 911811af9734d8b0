package schema

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Action is a set of things that a statement can do to an object.
type Action uint8

// The actions.
const (
	Created Action = 1 << iota
	Altered
	Dropped
	// Renamed applies to both the old and the new name.
	Renamed
	// Exchanged applies to both tables of EXCHANGE PARTITION, which swaps their rows.
	Exchanged
	// Truncated removes the rows of a table, which keeps its definition.
	Truncated
	// Analyzed changes only the statistics of a table.
	Analyzed

	// Redefined has the actions after which a name may have another definition, or none.
	Redefined = Created | Altered | Dropped | Renamed
	// AnyAction has all actions.
	AnyAction = Redefined | Exchanged | Truncated | Analyzed
)

// Object is a database, or an object in one, that a statement names.
type Object struct {
	// Kind is ddl.Table for a statement on an index, and for RENAME TABLE even if it renames a
	// view.
	Kind   ddl.Kind
	Action Action
	// Name has only a schema if the object is a database. Otherwise, a part is empty if it is not
	// known: it could not be converted to UTF-8, or the default schema was not given.
	Name Pattern
	// Table is the table of a new trigger. DROP TRIGGER does not tell the table.
	Table Pattern
}

// Change is what a logged statement may change. The zero value changes nothing.
//
// A statement also changes definitions that it does not name: a foreign key follows its parent when
// that is renamed, and the columns of a view follow its tables. See Cache.Put.
type Change struct {
	// Unknown is set if the statement is not understood. It may have changed anything, and the
	// methods answer accordingly. The other fields are then empty.
	Unknown bool
	// Accounts is set for a change of users, roles, passwords or privileges.
	Accounts bool
	// Global is set for a change of an object that belongs to no database, such as a tablespace.
	Global bool
	// NewParents is set if the statement may add a foreign key, whose parent can be any table.
	NewParents bool
	Objects    []Object
}

var actions = map[ddl.Verb]Action{
	ddl.Create: Created, ddl.Alter: Altered, ddl.Drop: Dropped, ddl.Rename: Renamed,
	ddl.Truncate: Truncated, ddl.Analyze: Analyzed,
	ddl.Optimize: Altered, ddl.Repair: Altered, // they can rebuild the table, which rewrites its expressions
}

// ChangeOf returns what a statement of a binary log may change. The default schema may be empty.
// If toUTF8 is not nil, it converts the names in the text.
func ChangeOf(text string, mode sqltext.Mode, defaultSchema string, toUTF8 func(string) string) Change {
	d := ddl.ParseText(text, mode)
	d.Resolve(defaultSchema, toUTF8)
	switch {
	case d.Verb == ddl.NotDDL:
		return changeWithoutDDL(sqltext.Head(text, mode, 1))
	case d.Unknown:
		return Change{Unknown: true}
	case d.Kind == ddl.Account, d.Kind == ddl.Global:
		return Change{Accounts: d.Kind == ddl.Account, Global: d.Kind == ddl.Global}
	case d.Temporary:
		return Change{}
	}
	defines := d.Is(ddl.Create, ddl.Table) || d.Is(ddl.Alter, ddl.Table)
	return Change{Objects: objectsOf(d), NewParents: defines && strings.Contains(strings.ToLower(text), "references")}
}

func changeWithoutDDL(first sqltext.Tokens) Change {
	switch {
	case first.Is(0, "grant", "revoke", "set"): // SET PASSWORD and SET DEFAULT ROLE
		return Change{Accounts: true}
	case first.Is(0, "flush", "begin", "commit", "rollback", "savepoint", "release", "xa"):
		return Change{}
	}
	return Change{Unknown: true}
}

func objectsOf(d ddl.Statement) (objects []Object) {
	kind, action := d.Kind, actions[d.Verb]
	names := d.Objects
	switch {
	case kind == ddl.Index:
		kind, action = ddl.Table, Altered
		names = d.Tables()
	case d.Is(ddl.Create, ddl.View): // it may have OR REPLACE
		action |= Altered
	case len(d.Renames) > 0:
		action |= Renamed
	case d.Has(ddl.ExchangePartition):
		action, names = action|Exchanged, d.Tables()
	}
	for _, n := range names {
		objects = append(objects, Object{Kind: kind, Action: action, Name: PatternOf(n)})
	}
	for _, r := range d.Renames {
		objects = append(objects, Object{Kind: kind, Action: action, Name: PatternOf(r.New)})
	}
	if d.Is(ddl.Create, ddl.Trigger) {
		objects[0].Table = PatternOf(d.On)
	}
	return objects
}

// PatternOf returns the pattern for a name in a statement; see ddl.Statement.Resolve. A part that
// could not be converted to UTF-8 matches anything.
func PatternOf(n ddl.Name) Pattern {
	known := func(part string) string {
		if strings.ContainsRune(part, utf8.RuneError) {
			return ""
		}
		return part
	}
	return Pattern{known(n.Schema), known(n.Name)}
}

// Tables selects the tables and views on which the statement may have performed one of the actions.
// That includes those of a dropped database.
func (c Change) Tables(actions Action) (tables []Pattern) {
	if c.Unknown {
		return []Pattern{{}}
	}
	for _, o := range c.Objects {
		if o.Action&actions != 0 && (o.Kind == ddl.Table || o.Kind == ddl.View || (o.Kind == ddl.Database && o.Action == Dropped)) {
			tables = append(tables, o.Name)
		}
	}
	return tables
}

// Affects reports whether the statement may have performed one of the actions on any object.
func (c Change) Affects(actions Action) bool {
	return c.Unknown || slices.ContainsFunc(c.Objects, func(o Object) bool { return o.Action&actions != 0 })
}

// AffectsPrograms reports whether the statement may have changed a routine, a trigger or a view.
// Triggers are dropped and renamed with their table.
func (c Change) AffectsPrograms() bool {
	return len(c.Tables(Dropped|Renamed)) > 0 || slices.ContainsFunc(c.Objects, func(o Object) bool {
		return o.Kind == ddl.Procedure || o.Kind == ddl.Function || o.Kind == ddl.Trigger || o.Kind == ddl.View
	})
}
