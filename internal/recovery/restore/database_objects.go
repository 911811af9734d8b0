package restore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// objectKind is a kind of object in a database.
type objectKind struct {
	keyword string
	column  string // the column of SHOW CREATE that holds the statement
	query   string // lists the names in a schema, in creation order
}

var (
	kindTable = objectKind{"table", "Create Table",
		"SELECT table_name FROM information_schema.tables WHERE table_schema = ? AND table_type = 'BASE TABLE' ORDER BY 1"}
	kindView     = objectKind{"view", "Create View", "SELECT table_name FROM information_schema.views WHERE table_schema = ? ORDER BY 1"}
	kindFunction = objectKind{"function", "Create Function",
		"SELECT routine_name FROM information_schema.routines WHERE routine_schema = ? AND routine_type = 'FUNCTION' ORDER BY 1"}
	kindProcedure = objectKind{"procedure", "Create Procedure",
		"SELECT routine_name FROM information_schema.routines WHERE routine_schema = ? AND routine_type = 'PROCEDURE' ORDER BY 1"}
	kindTrigger = objectKind{"trigger", "SQL Original Statement",
		"SELECT trigger_name FROM information_schema.triggers WHERE trigger_schema = ? ORDER BY action_order, 1"}
	kindEvent = objectKind{"event", "Create Event", "SELECT event_name FROM information_schema.events WHERE event_schema = ? ORDER BY 1"}
)

func (k objectKind) list(ctx context.Context, conn *sql.Conn, schema string) (names []table.Name, err error) {
	err = table.Each(ctx, conn, k.query, []any{schema}, func(rows *sql.Rows) error {
		names = append(names, table.Name{Schema: schema})
		return rows.Scan(&names[len(names)-1].Name)
	})
	if err != nil {
		return nil, fmt.Errorf("list the %ss of %s: %w", k.keyword, schema, err)
	}
	return names, nil
}

// object is a view or a stored program, ready to be created in the cluster.
type object struct {
	kind              objectKind
	name              table.Name
	settings, text    string
	databaseCollation string
	unusable          error // why the text would create a different object
}

// database holds the definitions of a restored database.
type database struct {
	collation string
	tables    []*tableCopy
	triggers  []object // defined on the staged tables
	objects   []object // routines, views and events
}

func (d *database) result() DatabaseResult {
	r := DatabaseResult{Tables: len(d.tables), Triggers: len(d.triggers)}
	for _, t := range d.tables {
		r.Rows += t.copied
	}
	for _, o := range d.objects {
		switch o.kind {
		case kindView:
			r.Views++
		case kindEvent:
			r.Events = append(r.Events, o.name)
		default:
			r.Routines++
		}
	}
	return r
}

func (l *DatabaseLoader) read(ctx context.Context, source *tableSource, schema string) (d *database, err error) {
	d = &database{}
	if d.collation, err = schemaCollation(ctx, source.conn, schema); err != nil {
		return nil, err
	}
	if d.collation == "" {
		return nil, hint.Add(fmt.Errorf("there was no database %s at this point in time", schema), "choose a time before it was dropped, with --at or --before")
	}
	// SHOW CREATE omits the name of the current database where it can.
	if err := table.Exec(ctx, source.conn, "USE "+sqltext.Name(schema)); err != nil {
		return nil, fmt.Errorf("read database %s: %w", schema, err)
	}
	for _, kind := range []objectKind{kindTable, kindTrigger, kindFunction, kindProcedure, kindView, kindEvent} {
		names, err := kind.list(ctx, source.conn, schema)
		for i := 0; err == nil && i < len(names); i++ {
			if kind == kindTable {
				err = l.readTable(ctx, source, d, names[i])
			} else {
				err = l.readObject(ctx, source, d, kind, names[i])
			}
		}
		if err != nil {
			return nil, err
		}
	}
	return d, nil
}

// readTable adds a table to d. Its foreign keys keep referring to the final names.
func (l *DatabaseLoader) readTable(ctx context.Context, source *tableSource, d *database, name table.Name) error {
	t, err := source.describe(ctx, name)
	if err != nil {
		return err
	}
	create, err := t.source.CreateStatement(ctx, source.conn)
	if err != nil {
		return err
	}
	t.staged, t.final = l.name(len(d.tables)), table.Name{Schema: l.into, Name: name.Name}
	t.create = strings.Replace(create, sqltext.Name(name.Name), sqltext.Name(t.staged.Name), 1)
	d.tables = append(d.tables, t)
	return nil
}

// readObject adds a view or a stored program to d.
func (l *DatabaseLoader) readObject(ctx context.Context, source *tableSource, d *database, kind objectKind, name table.Name) error {
	shown, err := table.ShowCreate(ctx, source.conn, kind.keyword+" "+name.Quoted())
	if err != nil {
		return err
	}
	o := object{kind: kind, name: table.Name{Schema: l.into, Name: name.Name},
		settings: creationSettings(shown), databaseCollation: shown["Database Collation"]}
	charset := shown["character_set_client"]
	mode := sqltext.Mode{Encoding: sqltext.EncodingOf(charset)}.WithSQLMode(shown["sql_mode"])
	text, understood := parseDefinition(kind, shown[kind.column], mode, d.tables)
	if !understood {
		return fmt.Errorf("parse the definition of %s %v: unexpected syntax", kind.keyword, name)
	}
	if o.text, err = text.encode(ctx, source.conn, charset); errors.Is(err, errUnrepresentable) {
		o.unusable = err
	} else if err != nil {
		return err
	}
	schema, err := convert(ctx, source.conn, name.Schema, charset)
	if err != nil && !errors.Is(err, errUnrepresentable) {
		return err
	}
	if name.Schema != l.into && qualifiesWith(sqltext.Tokenize(o.text, mode), schema) {
		return hint.Add(fmt.Errorf("the %s %v refers to %s by name, so its copy would use the original database", kind.keyword, name, name.Schema),
			"restore the database under its own name, or restore single tables with --table")
	}
	if kind == kindTrigger {
		d.triggers = append(d.triggers, o)
	} else {
		d.objects = append(d.objects, o)
	}
	return nil
}

// creationSettings returns the statement that sets the variables reported by SHOW CREATE.
func creationSettings(shown map[string]string) string {
	var assignments []string
	for _, variable := range []string{"character_set_client", "collation_connection", "sql_mode", "time_zone"} {
		if value, ok := shown[variable]; ok {
			assignments = append(assignments, variable+" = "+sqltext.Text(value))
		}
	}
	return "SET SESSION " + strings.Join(assignments, ", ")
}

// qualifiesWith reports whether a name may be qualified with the schema, also in a string that
// could be executed as a prepared statement.
func qualifiesWith(tokens sqltext.Tokens, schema string) bool {
	dynamic := slices.ContainsFunc(tokens, func(t sqltext.Token) bool { return t.Is("prepare") })
	for i, t := range tokens {
		if t.IsName() && strings.EqualFold(t.Value(), schema) && tokens.Is(i+1, ".") {
			return true
		}
		if dynamic && t.Kind == sqltext.String && qualifiesWith(sqltext.Tokenize(t.Value(), sqltext.Mode{}), schema) {
			return true
		}
	}
	return false
}
