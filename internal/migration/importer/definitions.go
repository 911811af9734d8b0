package importer

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// Kind is the type of an object.
type Kind string

// The kinds of objects.
const (
	KindSchema    Kind = "schema"
	KindTable     Kind = "table"
	KindFunction  Kind = "function"
	KindProcedure Kind = "procedure"
	KindView      Kind = "view"
	KindTrigger   Kind = "trigger"
	KindEvent     Kind = "event"
	KindAccount   Kind = "account" // Schema is its host
)

// Object is a schema, table, view, stored program or account that is copied by recreating its
// definition.
type Object struct {
	Kind         Kind
	Schema, Name string
	// Text is the CREATE statement, in the character set Client.
	Text string
	// The settings of the session that created the object; empty where they do not apply.
	Mode, Client, Collation, SchemaCollation, Zone string
}

// String returns the kind and qualified name of the object.
func (o Object) String() string {
	switch o.Kind {
	case KindSchema:
		return "schema " + o.Name
	case KindAccount:
		return fmt.Sprintf("account %s@%s", o.Name, o.Schema)
	}
	return fmt.Sprintf("%s %s.%s", o.Kind, o.Schema, o.Name)
}

func (o Object) quoted() string { return table.Name{Schema: o.Schema, Name: o.Name}.Quoted() }

// checksum identifies a definition. Inserting rows does not change it.
func (o Object) checksum() string {
	if o.Kind == KindTable {
		o.Text = o.withoutAutoIncrement()
	}
	// Import records store the checksum, so its input format must not change.
	h := sha256.Sum256(fmt.Appendf(nil, "{%q %q %q %q %q %q %q %q %q []}", o.Kind, o.Schema, o.Name, o.Text, o.Mode, o.Client, o.Collation,
		o.SchemaCollation, o.Zone))
	return fmt.Sprintf("%x", h[:16])
}

// errUnreadable means that the exact definition of an object is not available. Retrying does not help.
var errUnreadable = errors.New("cannot read the exact definition")

const unreadableHint = "GRANT SELECT, SHOW VIEW, TRIGGER, EVENT, CREATE TEMPORARY TABLES ON *.* to the account, or --exclude the table or view"

// definitions reads all selected objects, and the accounts.
func (o *Source) definitions(ctx context.Context) ([]Object, error) {
	conn, err := o.session(ctx)
	if err != nil {
		return nil, err
	}
	defer reconnect.Discard(conn)
	all, unreadable, err := o.objects(ctx, conn)
	if err != nil {
		return nil, err
	}
	if len(unreadable) > 0 {
		return nil, hint.Add(fmt.Errorf("%w of:\n  %s", errUnreadable, strings.Join(unreadable, "\n  ")), unreadableHint)
	}
	accounts, err := o.accounts(ctx, conn)
	return append(all, accounts...), err
}

// objects reads the selected schemas and their contents. It also lists unreadable objects and why.
func (o *Source) objects(ctx context.Context, conn *sql.Conn) (all []Object, unreadable []string, err error) {
	if all, err = o.schemas(ctx, conn); err != nil {
		return nil, nil, err
	}
	places, err := listObjects(ctx, conn, o.selects)
	if err != nil {
		return nil, nil, fmt.Errorf("list the objects of the source server: %w", err)
	}
	for _, p := range places {
		switch d, err := o.readDefinition(ctx, conn, Object{Kind: p.kind, Schema: p.schema, Name: p.name}); {
		case err == nil:
			all = append(all, d)
		case wire.HasCode(err, errDropped...), errors.Is(err, table.ErrNotFound):
		case errors.Is(err, table.ErrInexact), errors.Is(err, errHidden), wire.HasCode(err, errInvalidView):
			unreadable = append(unreadable, fmt.Sprintf("%v: %v", d, err))
		default:
			return nil, nil, fmt.Errorf("read %v on the source server: %w", d, err)
		}
	}
	return all, unreadable, nil
}

func (o *Source) schemas(ctx context.Context, conn *sql.Conn) ([]Object, error) {
	rows, err := list(ctx, conn, `SELECT schema_name, default_character_set_name, default_collation_name FROM information_schema.schemata
		WHERE schema_name NOT IN (`+systemSchemas+`) ORDER BY 1`)
	if err != nil {
		return nil, fmt.Errorf("list the schemas of the source server: %w", err)
	}
	var all []Object
	for _, r := range rows {
		if o.selects(r[0], "") {
			all = append(all, Object{Kind: KindSchema, Name: r[0],
				Text: "CREATE DATABASE IF NOT EXISTS " + sqltext.Name(r[0]) + " CHARACTER SET " + r[1] + " COLLATE " + r[2]})
		}
	}
	return all, nil
}

// selects reports whether a table or view is migrated. With an empty name, it reports this for the
// schema itself, its routines and its events.
func (o *Source) selects(schema, name string) bool {
	return !isScratch(schema) && o.Filter.Schema(schema) && (name == "" || o.Filter.Table(schema, name))
}

// listSelected returns the rows of a query whose first two columns name a selected table.
func (o *Source) listSelected(ctx context.Context, db table.Queryer, query string) ([][]string, error) {
	rows, err := list(ctx, db, query)
	return slices.DeleteFunc(rows, func(r []string) bool { return !o.selects(r[0], r[1]) }), err
}

// listings return the schema and name of each object, and the table by which a filter selects it.
var listings = []struct {
	kind  Kind
	query string
}{
	{KindTable, "SELECT table_schema, table_name, table_name FROM information_schema.tables WHERE table_type = 'BASE TABLE' AND table_schema NOT IN (" +
		systemSchemas + ") ORDER BY 1, 2"},
	{KindFunction,
		"SELECT routine_schema, routine_name, '' FROM information_schema.routines WHERE routine_type = 'FUNCTION' AND routine_schema NOT IN (" +
			systemSchemas + ") ORDER BY 1, 2"},
	{KindProcedure,
		"SELECT routine_schema, routine_name, '' FROM information_schema.routines WHERE routine_type = 'PROCEDURE' AND routine_schema NOT IN (" +
			systemSchemas + ") ORDER BY 1, 2"},
	{KindView, "SELECT table_schema, table_name, table_name FROM information_schema.views WHERE table_schema NOT IN (" + systemSchemas + ") ORDER BY 1, 2"},
	{KindTrigger, `SELECT trigger_schema, trigger_name, event_object_table FROM information_schema.triggers WHERE trigger_schema NOT IN (` + systemSchemas + `)
		ORDER BY event_object_schema, event_object_table, action_timing, event_manipulation, action_order`},
	{KindEvent, "SELECT event_schema, event_name, '' FROM information_schema.events WHERE event_schema NOT IN (" + systemSchemas + ") ORDER BY 1, 2"},
}

// listObjects lists the objects in the schemas of a server. See Source.selects for the predicate.
func listObjects(ctx context.Context, db table.Queryer, selects func(schema, name string) bool) ([]objectID, error) {
	var all []objectID
	for _, l := range listings {
		rows, err := list(ctx, db, l.query)
		if err != nil {
			return nil, err
		}
		for _, r := range rows {
			if selects(r[0], r[2]) {
				all = append(all, objectID{l.kind, r[0], r[1]})
			}
		}
	}
	return all, nil
}

// errDropped are the errors for an object that was dropped after it was listed.
var errDropped = []uint16{1049, 1146, 1305, 1360, 1539}

const errInvalidView = 1356

var errHidden = errors.New("the account may not see its text")

// readDefinition reads the definition of an object.
func (o *Source) readDefinition(ctx context.Context, conn *sql.Conn, d Object) (Object, error) {
	shown, err := table.ShowCreate(ctx, conn, strings.ToUpper(string(d.Kind))+" "+d.quoted())
	if err != nil {
		return d, err
	}
	row := map[string]string{}
	for column, value := range shown {
		row[strings.ToLower(column)] = value
	}
	d.Text = row["create "+string(d.Kind)] + row["sql original statement"]
	d.Mode, d.Client, d.Collation, d.Zone = row["sql_mode"], row["character_set_client"], row["collation_connection"], row["time_zone"]
	d.SchemaCollation = row["database collation"]
	switch {
	case d.Text == "":
		return d, errHidden
	case d.Kind == KindTable && table.MayBeInexact(d.Text):
		columns, err := table.Describe(ctx, conn, table.Name{Schema: d.Schema, Name: d.Name})
		if err != nil {
			return d, err
		}
		if d.Text, err = columns.CreateStatement(ctx, conn); err != nil {
			return d, err
		}
	}
	d.Text = sqltext.QuoteReserved(rewrite.PrintedProgram(d.Text, d.lexerMode()), d.lexerMode(), sqltext.ParseVersion(o.Version.String()))
	if o.Version.Before(8, 0, 1) {
		d.Text = rewrite.ExplicitCollation(d.Text, d.lexerMode())
	}
	return d, nil
}

// byKind returns the objects of the given kinds.
func byKind(all []Object, kinds ...Kind) []Object {
	return slices.DeleteFunc(slices.Clone(all), func(o Object) bool { return !slices.Contains(kinds, o.Kind) })
}

// checksumAll identifies a list of definitions.
func checksumAll(all []Object) string {
	h := sha256.New()
	for _, o := range all {
		fmt.Fprintln(h, o.checksum())
	}
	return fmt.Sprintf("%x", h.Sum(nil))
}
