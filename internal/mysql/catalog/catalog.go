// Package catalog lists the schemas of a server and the objects in them, reads their definitions,
// and builds the statements that recreate them. Import, restore, row repair and undo all use it.
// Package table describes the columns and keys of a single table, and copies its rows.
//
// It reads MySQL 5.7 and later, with the privileges of an ordinary account. The server hides the
// objects on which the account has no privileges.
//
// A stored program or view depends on the SQL mode, character sets and time zone of the session
// that created it. An Object holds these settings, and Object.Statements restores them.
package catalog

import (
	"context"
	"fmt"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Kind is the type of an object. Its value is the SQL keyword. The import from a source server
// saves these values in its state.
type Kind string

// The kinds of objects.
const (
	Schema    Kind = "schema"
	Table     Kind = "table"
	Library   Kind = "library" // code for routines in other languages than SQL; since MySQL 9.2
	Function  Kind = "function"
	Procedure Kind = "procedure"
	View      Kind = "view"
	Trigger   Kind = "trigger"
	Event     Kind = "event"
)

// ID identifies an object. If the object is a schema, its name is in the Name field, and the Schema
// field is empty.
type ID struct {
	Kind         Kind
	Schema, Name string
}

// IDOf returns the ID of a stored program or view.
func IDOf(p schema.Program) ID { return ID{Kind(p.Kind), p.Name.Schema, p.Name.Name} }

// String returns the kind and the qualified name.
func (id ID) String() string {
	if id.Kind == Schema {
		return "schema " + id.Name
	}
	return fmt.Sprintf("%s %v", id.Kind, id.Qualified())
}

// Qualified returns the name of an object that is in a schema.
func (id ID) Qualified() table.Name { return table.Name{Schema: id.Schema, Name: id.Name} }

// Drop returns the statement that drops the object if it exists.
func (id ID) Drop() string {
	if id.Kind == Schema {
		return "DROP DATABASE IF EXISTS " + sqltext.Name(id.Name)
	}
	return "DROP " + strings.ToUpper(string(id.Kind)) + " IF EXISTS " + id.Qualified().Quoted()
}

// SystemSchemas are the schemas that every server has. Callers must not modify the slice.
var SystemSchemas = []string{"mysql", "information_schema", "performance_schema", "sys"}

// Scope selects objects. The zero value selects the objects of all schemas.
type Scope struct {
	Schema string   // if set, selects only this schema
	Table  string   // if set, selects only this table or view, and the table's triggers
	Except []string // schemas to omit
}

// Only returns the scope of one table.
func Only(name table.Name) Scope { return Scope{Schema: name.Schema, Table: name.Name} }

// where returns the scope as an SQL condition, given the columns that hold the schema name and the
// table name.
func (s Scope) where(schemaColumn, tableColumn string) (condition string, args []any) {
	condition = "TRUE"
	if s.Schema != "" {
		condition, args = condition+" AND "+schemaColumn+" = ?", append(args, s.Schema)
	}
	if s.Table != "" {
		condition, args = condition+" AND "+tableColumn+" = ?", append(args, s.Table)
	}
	if len(s.Except) > 0 {
		condition += " AND " + schemaColumn + " NOT IN (" + sqltext.TextList(s.Except) + ")"
	}
	return condition, args
}

// Entry is an object in the result of List.
type Entry struct {
	ID
	// Table is the name of the table that the object belongs to. For a table or view, this is the
	// object's own name. For a trigger, it is the trigger's table. It is empty for other kinds.
	Table string
}

// listings describes, for each kind of object, the information_schema table that lists such
// objects.
var listings = map[Kind]struct{ from, condition, schema, name, table, order string }{
	Table:     {"tables", "table_type IN ('BASE TABLE', 'SYSTEM VERSIONED')", "table_schema", "table_name", "table_name", "1, 2"},
	View:      {"views", "TRUE", "table_schema", "table_name", "table_name", "1, 2"},
	Library:   {"libraries", "TRUE", "library_schema", "library_name", "''", "1, 2"},
	Function:  {"routines", "routine_type = 'FUNCTION'", "routine_schema", "routine_name", "''", "1, 2"},
	Procedure: {"routines", "routine_type = 'PROCEDURE'", "routine_schema", "routine_name", "''", "1, 2"},
	Event:     {"events", "TRUE", "event_schema", "event_name", "''", "1, 2"},
	Trigger: {"triggers", "TRUE", "event_object_schema", "trigger_name", "event_object_table",
		"1, 3, action_timing, event_manipulation, action_order"},
}

// Contents are the kinds of objects that a schema contains, in an order in which they can be
// created. Callers must not modify the slice.
var Contents = []Kind{Table, Library, Function, Procedure, View, Trigger, Event}

// List returns the objects of the given kinds, grouped by kind. Each kind must be listed in
// Contents. Triggers are in firing order, which is the order in which they must be recreated. Other
// objects are sorted by name.
func List(ctx context.Context, q table.Queryer, scope Scope, kinds ...Kind) ([]Entry, error) {
	var all []Entry
	for _, kind := range kinds {
		if kind == Library {
			if supported, err := HasLibraries(ctx, q); err != nil {
				return nil, err
			} else if !supported {
				continue
			}
		}
		l := listings[kind]
		where, args := scope.where(l.schema, l.table)
		query := fmt.Sprintf("SELECT %s, %s, %s FROM information_schema.%s WHERE %s AND %s ORDER BY %s",
			l.schema, l.name, l.table, l.from, l.condition, where, l.order)
		entries, err := table.Collect(ctx, q, query, args, func(e *Entry) []any {
			e.Kind = kind
			return []any{&e.Schema, &e.Name, &e.Table}
		})
		if err != nil {
			return nil, fmt.Errorf("list each %s: %w", kind, err)
		}
		all = append(all, entries...)
	}
	return all, nil
}
