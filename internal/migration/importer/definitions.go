package importer

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Object is a schema, table, view, stored program or account that is copied by recreating its
// definition.
type Object = catalog.Object

// kindAccount is the kind of an Object that represents an account. Its Schema field holds the
// account's host.
const kindAccount catalog.Kind = "account"

// checksum returns a hash of an object's definition. Inserting rows into a table does not change
// the hash.
func checksum(o Object) string {
	if o.Kind == catalog.Table {
		o.Text = ddl.ParseShownTable(o.Text).WithoutNextID()
	}
	// The checksum is stored in the Record of an import, so the format of the hashed text must not
	// change.
	h := sha256.Sum256(fmt.Appendf(nil, "{%q %q %q %q %q %q %q %q %q []}", o.Kind, o.Schema, o.Name, o.Text, o.SQLMode, o.Client, o.Collation,
		o.SchemaCollation, o.TimeZone))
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
	return o.definitionsIn(ctx, conn)
}

// definitionsIn is like definitions, but uses the given session.
func (o *Source) definitionsIn(ctx context.Context, conn *sql.Conn) ([]Object, error) {
	all, unreadable, err := o.objects(ctx, conn)
	if err != nil {
		return nil, err
	}
	if len(unreadable) > 0 {
		return nil, hint.Add(fmt.Errorf("%w of:\n  %s", errUnreadable, strings.Join(unreadable, "\n  ")), unreadableHint)
	}
	accounts, err := o.accounts(ctx, conn, all)
	return append(all, accounts...), err
}

// objects reads the selected schemas and their contents. It also returns the objects that could not
// be read, each with the reason.
func (o *Source) objects(ctx context.Context, conn *sql.Conn) (all []Object, unreadable []string, err error) {
	if all, err = o.schemas(ctx, conn); err != nil {
		return nil, nil, err
	}
	for i := 0; o.Version.MariaDB && i < len(all); i++ {
		all[i], _ = o.fromMariaDB(all[i])
	}
	places, err := listObjects(ctx, conn, o.selects)
	if err != nil {
		return nil, nil, fmt.Errorf("examine the source server: %w", err)
	}
	for _, p := range places {
		switch d, err := o.readDefinition(ctx, conn, p); {
		case err == nil:
			all = append(all, d)
		case catalog.IsDropped(err):
		case errors.Is(err, table.ErrInexact), errors.Is(err, catalog.ErrHidden), errors.Is(err, catalog.ErrUnrepresentable),
			wire.HasCode(err, wire.CodeInvalidView):
			unreadable = append(unreadable, fmt.Sprintf("%v: %v", d, err))
		default:
			return nil, nil, fmt.Errorf("read %v on the source server: %w", d, err)
		}
	}
	return all, unreadable, nil
}

func (o *Source) schemas(ctx context.Context, conn *sql.Conn) ([]Object, error) {
	schemas, err := catalog.Schemas(ctx, conn, migrated)
	if err != nil {
		return nil, fmt.Errorf("examine the source server: %w", err)
	}
	var all []Object
	for _, s := range schemas {
		if o.selects(s.Name, "") {
			all = append(all, Object{ID: schemaID(s.Name),
				Text: createSchemaPrefix + sqltext.Name(s.Name) + " CHARACTER SET " + s.Charset + " COLLATE " + s.Collation})
		}
	}
	return all, nil
}

// createSchemaPrefix begins the definition of every schema.
const createSchemaPrefix = "CREATE DATABASE IF NOT EXISTS "

func schemaID(name string) catalog.ID { return catalog.ID{Kind: catalog.Schema, Name: name} }

// selects reports whether a table or view is migrated. If name is empty, it reports whether the
// schema itself, including its routines and events, is migrated.
func (o *Source) selects(schema, name string) bool {
	return !isScratch(schema) && o.Filter.Schema(schema) && (name == "" || o.Filter.Table(schema, name))
}

// listSelected runs a query whose first two columns are a schema and a table name, and returns only
// the rows for selected tables.
func (o *Source) listSelected(ctx context.Context, db table.Queryer, query string) ([][]string, error) {
	rows, err := table.Strings(ctx, db, query)
	return slices.DeleteFunc(rows, func(r []string) bool { return !o.selects(r[0], r[1]) }), err
}

// listObjects lists a server's tables, views and stored programs, filtered by the function selects.
// That function gets a schema and the name of a table or view. For a trigger, the name is that of
// the trigger's table. For a routine or a scheduled event, the name is empty.
func listObjects(ctx context.Context, db table.Queryer, selects func(schema, name string) bool) (all []catalog.ID, err error) {
	entries, err := catalog.List(ctx, db, migrated, catalog.Contents...)
	for _, e := range entries {
		if selects(e.Schema, e.Table) {
			all = append(all, e.ID)
		}
	}
	return all, err
}

// readDefinition reads the definition of an object, and adapts it to later versions of MySQL.
func (o *Source) readDefinition(ctx context.Context, conn *sql.Conn, id catalog.ID) (Object, error) {
	d, err := catalog.Read(ctx, conn, id)
	if err != nil {
		return d, err
	}
	if o.Version.MariaDB {
		d, _ = o.fromMariaDB(d)
		return d, nil
	}
	d.Text = sqltext.QuoteReserved(d.Text, d.Mode(), sqltext.ParseVersion(o.Version.String()))
	if o.Version.Before(8, 0, 1) {
		d.Text = rewrite.ExplicitCollation(d.Text, d.Mode())
	}
	return d, nil
}

// byKind returns the objects of the given kinds.
func byKind(all []Object, kinds ...catalog.Kind) []Object {
	return slices.DeleteFunc(slices.Clone(all), func(o Object) bool { return !slices.Contains(kinds, o.Kind) })
}

// checksumAll returns one hash for a list of definitions.
func checksumAll(all []Object) string {
	h := sha256.New()
	for _, o := range all {
		fmt.Fprintln(h, checksum(o))
	}
	return fmt.Sprintf("%x", h.Sum(nil))
}
