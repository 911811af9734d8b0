package restore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/rowsafety"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// object is a view or a stored program, ready to be created in the cluster.
type object struct {
	catalog.Object
	unusable error  // if set, explains why the object cannot be recreated
	omitted  string // if set, explains why the restore succeeds without the object
	original string // the definition in the backup
}

// database holds the definitions of a restored database.
type database struct {
	collation string
	tables    []*tableCopy
	triggers  []*object // defined on the staged tables
	objects   []*object // libraries, routines, views and events
	warnings  []string
}

// programs returns the views and all stored programs.
func (d *database) programs() []*object { return slices.Concat(d.triggers, d.objects) }

func (d *database) result() DatabaseResult {
	r := DatabaseResult{Tables: len(d.tables), Warnings: slices.Clone(d.warnings)}
	for _, t := range d.tables {
		r.Rows += t.copied
		r.Warnings = append(r.Warnings, t.warnings...)
	}
	for _, o := range d.programs() {
		if o.omitted != "" {
			r.Warnings = append(r.Warnings,
				fmt.Sprintf("%s %q is not restored, because %s; its definition was %q", o.Kind, o.Qualified(), o.omitted, o.original))
			continue
		}
		switch o.Kind {
		case catalog.Trigger:
			r.Triggers++
		case catalog.View:
			r.Views++
		case catalog.Library:
			r.Libraries++
		case catalog.Event:
			r.Events = append(r.Events, o.Qualified())
		default:
			r.Routines++
		}
	}
	return r
}

func (l *DatabaseLoader) read(ctx context.Context, source *tableSource, schema string) (d *database, err error) {
	d = &database{}
	if d.collation, err = catalog.SchemaCollation(ctx, source.conn, schema); err != nil {
		return nil, err
	}
	if d.collation == "" {
		return nil, hint.Add(fmt.Errorf("there was no database %s at this point in time", schema), "choose a time before it was dropped, with --at or --before")
	}
	// Make the database the default schema, so that SHOW CREATE omits the database name wherever
	// possible.
	if err := table.Exec(ctx, source.conn, "USE "+sqltext.Name(schema)); err != nil {
		return nil, fmt.Errorf("read database %s: %w", schema, err)
	}
	entries, err := catalog.List(ctx, source.conn, catalog.Scope{Schema: schema}, catalog.Contents...)
	if err != nil {
		return nil, fmt.Errorf("read database %s: %w", schema, err)
	}
	for _, e := range entries { // in this list, tables come before all other objects
		e.Schema = schema
		if e.Kind == catalog.Table {
			err = l.readTable(ctx, source, d, e.Qualified())
		} else {
			err = l.readObject(ctx, source, d, e)
		}
		if err != nil {
			return nil, err
		}
	}
	names := newNamespace()
	if err := names.read(ctx, source.conn); err != nil {
		return nil, err
	}
	if err := l.session.Retry(ctx, "list the cluster's databases", func(conn *sql.Conn) error { return names.read(ctx, conn) }); err != nil {
		return nil, err
	}
	// Under its own name, the database is no copy, but returns to its place among the others.
	var same bool
	const compare = "SELECT ? OR (? AND @@lower_case_table_names > 0)"
	if err := source.conn.QueryRowContext(ctx, compare, schema == l.into, strings.EqualFold(schema, l.into)).Scan(&same); err != nil {
		return nil, fmt.Errorf("read lower_case_table_names: %w", err)
	}
	names.schemas[strings.ToLower(schema)] = !same
	return d, d.isolate(ctx, source.conn, names, same || l.KeepReferences)
}

// readTable adds a table's definition to d. The definition creates the table under a temporary
// name, but its foreign keys already refer to the final names of the parent tables.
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
func (l *DatabaseLoader) readObject(ctx context.Context, source *tableSource, d *database, e catalog.Entry) (err error) {
	o := &object{}
	if o.Object, err = catalog.Read(ctx, source.conn, e.ID); errors.Is(err, catalog.ErrUnrepresentable) {
		o.unusable = err
	} else if err != nil {
		return fmt.Errorf("read %v: %w", e.ID, err)
	}
	if changes, err := rowsafety.ChangesSystemSchema(ctx, source.conn, o.Object); err != nil {
		return fmt.Errorf("examine %v: %w", e.ID, err)
	} else if changes {
		o.unusable = errors.New("it can change the mysql schema, which a cluster does not allow")
	}
	o.Schema, o.original = l.into, o.Text
	if e.Kind == catalog.Trigger && o.unusable == nil && !o.moveToStagedTable(e.Table, d.tables) {
		return fmt.Errorf("find the table of %v", e.ID)
	}
	if e.Kind == catalog.Trigger {
		d.triggers = append(d.triggers, o)
	} else {
		d.objects = append(d.objects, o)
	}
	return nil
}

// moveToStagedTable rewrites a CREATE TRIGGER statement so that its ON clause has the temporary
// name under which the table is loaded. The trigger stays with the table when RENAME TABLE later
// gives the table its final name.
func (o *object) moveToStagedTable(name string, tables []*tableCopy) (ok bool) {
	i := slices.IndexFunc(tables, func(t *tableCopy) bool { return t.final.Name == name })
	if i >= 0 {
		o.Text, ok = ddl.WithTriggerTable(o.Text, o.Mode(), tables[i].staged.Name)
	}
	return ok
}
