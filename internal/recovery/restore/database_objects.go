package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/rowsafety"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// object is a view or a stored program, ready to be created in the cluster.
type object struct {
	catalog.Object
	unusable error // if set, explains why the object cannot be recreated
}

// database holds the definitions of a restored database.
type database struct {
	collation string
	tables    []*tableCopy
	triggers  []object        // defined on the staged tables
	objects   []object        // routines, views and events
	entries   []catalog.Entry // everything that the original database contains
}

func (d *database) result() DatabaseResult {
	r := DatabaseResult{Tables: len(d.tables), Triggers: len(d.triggers)}
	for _, t := range d.tables {
		r.Rows += t.copied
	}
	for _, o := range d.objects {
		switch o.Kind {
		case catalog.View:
			r.Views++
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
	d.entries, err = catalog.List(ctx, source.conn, catalog.Scope{Schema: schema}, catalog.Contents...)
	if err != nil {
		return nil, fmt.Errorf("read database %s: %w", schema, err)
	}
	for _, e := range d.entries { // in this list, tables come before all other objects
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
	return d, nil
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
	var o object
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
	o.Schema = l.into
	if e.Kind == catalog.Trigger && o.unusable == nil && !o.moveToStagedTable(e.Table, d.tables) {
		return fmt.Errorf("find the table of %v", e.ID)
	}
	schema, err := catalog.Convert(ctx, source.conn, e.Schema, o.Client)
	if err != nil && !errors.Is(err, catalog.ErrUnrepresentable) {
		return err
	}
	if e.Schema != l.into && qualifiesWith(o.Tokens(), schema, d.columnsOfTableNamedLikeSchema(e.Schema)) {
		return hint.Add(fmt.Errorf("the %v refers to %s by name, so its copy would use the original database", e.ID, e.Schema),
			"restore the database under its own name, or restore single tables with --table")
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
func (o *object) moveToStagedTable(name string, tables []*tableCopy) bool {
	tokens := o.Tokens()
	on := tokens.Find(0, "on")
	i := slices.IndexFunc(tables, func(t *tableCopy) bool { return t.final.Name == name })
	if on < 0 || i < 0 {
		return false
	}
	subject := tokens.At(on + 1)
	o.Text = o.Text[:subject.From] + tables[i].staged.Name + o.Text[subject.To():]
	return true
}

// columnsOfTableNamedLikeSchema returns the lowercase column names of the table that has the same
// name as its database, if there is such a table. For example, if the database shop has a table
// named shop, then shop.price can mean a column of that table, and not an object in the database.
// If the database also has an object named price, the name is ambiguous, and the column is omitted.
func (d *database) columnsOfTableNamedLikeSchema(schema string) map[string]bool {
	columns := map[string]bool{}
	for _, t := range d.tables {
		if t.final.Name == schema {
			for _, c := range t.source.Columns {
				columns[strings.ToLower(c.Name)] = true
			}
		}
	}
	for _, e := range d.entries {
		delete(columns, strings.ToLower(e.Name))
	}
	return columns
}

// qualifiesWith reports whether a statement may contain a name that is qualified with the given
// schema, such as shop.orders. If the statement contains PREPARE, its string literals are searched
// too.
//
// A table can have the same name as its schema, so shop.price can also mean a column of the table
// shop. The last argument lists the columns of that table. References to those columns are ignored.
func qualifiesWith(tokens sqltext.Tokens, schema string, columns map[string]bool) bool {
	dynamic := slices.ContainsFunc(tokens, func(t sqltext.Token) bool { return t.Is("prepare") })
	for i, t := range tokens {
		if t.IsName() && strings.EqualFold(t.Value(), schema) && tokens.Is(i+1, ".") {
			isColumn := columns[strings.ToLower(tokens.At(i+2).Value())] || (len(columns) > 0 && tokens.Is(i+2, "*") && tokens.Is(i-1, "select", ","))
			if !isColumn || tokens.Is(i+3, ".", "(") {
				return true
			}
		}
		if dynamic && t.Kind == sqltext.String && qualifiesWith(sqltext.Tokenize(t.Value(), sqltext.Mode{}), schema, columns) {
			return true
		}
	}
	return false
}
