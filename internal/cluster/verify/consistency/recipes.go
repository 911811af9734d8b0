package consistency

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// The kinds of objects that package catalog does not have. The ID of an account has the user in
// place of a schema, and the host in place of a name.
const (
	accountKind    catalog.Kind = "account"
	constraintKind catalog.Kind = "constraint"
)

const reloadGrants = "FLUSH LOCAL PRIVILEGES"

// recipe holds the statements that give a follower the master's version of one object, whether or
// not the follower has another version of it.
type recipe struct {
	ID catalog.ID `json:"id"`
	// Statements are bytes, because a definition is in the character set of the client that wrote it.
	Statements [][]byte `json:"statements,omitempty"`
	// Refusal is set instead if the object cannot be created again.
	Refusal string `json:"refusal,omitempty"`
}

func newRecipe(id catalog.ID, statements ...string) recipe {
	c := recipe{ID: id}
	for _, s := range statements {
		c.Statements = append(c.Statements, []byte(s))
	}
	return c
}

// encodeRecipes is like Rows, for a chunk of definitions or accounts. SHOW CREATE ignores the
// session's snapshot, so it fails if DDL has changed one of the objects since then.
func encodeRecipes(ctx context.Context, s Session, p Chunk, sums []uint64, since *schema.Tracker) ([]byte, error) {
	found, err := readObjects(ctx, s, p)
	if err != nil {
		return nil, err
	}
	slices.Sort(sums)
	var all []recipe
	for id, o := range found {
		if _, wanted := slices.BinarySearch(sums, o.sum); !wanted {
			continue
		}
		c, err := recipeOf(ctx, s, p, id)
		switch {
		case id.Kind != accountKind && id.Kind != catalog.Schema && since.Changed(c.ID.Qualified()):
			return nil, errChanged
		case errors.Is(err, errNotRecreated), errors.Is(err, table.ErrInexact), errors.Is(err, catalog.ErrUnrepresentable):
			c.Refusal = strings.TrimSuffix(err.Error(), ": "+errNotRecreated.Error())
		case err != nil:
			return nil, err
		}
		all = append(all, c)
	}
	return json.Marshal(all)
}

// recipeOf reads the recipe of an object in a chunk. For a CHECK constraint, it returns that of the
// constraint's table.
func recipeOf(ctx context.Context, s Session, p Chunk, id catalog.ID) (c recipe, err error) {
	if id.Kind == constraintKind {
		id.Kind = catalog.Table
		err := queryValue(ctx, s, &id.Name, `SELECT table_name FROM information_schema.table_constraints
			WHERE constraint_type = 'CHECK' AND constraint_schema = ? AND constraint_name = ?`, id.Schema, id.Name)
		if err != nil {
			return recipe{ID: id}, err
		}
	}
	var statements []string
	switch id.Kind {
	case accountKind:
		statements, err = copyGrants(ctx, s, p.Table, accountRows(p, id))
	case catalog.Schema:
		statements, err = schemaStatements(ctx, s, id.Name)
	case catalog.Table:
		statements, err = tableStatements(ctx, s, id)
	case catalog.Trigger:
		statements, err = triggerStatements(ctx, s, id)
	case catalog.View, catalog.Event:
		statements, err = objectStatements(ctx, s, id)
	default:
		statements, err = routineStatements(ctx, s, id)
	}
	return newRecipe(id, statements...), err
}

// removal returns the recipe that removes an object which the master does not have.
func removal(ctx context.Context, s Session, p Chunk, id catalog.ID) (recipe, error) {
	switch {
	case id.Kind == accountKind:
		return newRecipe(id, deleteRows(p.Table, accountRows(p, id)), reloadGrants), nil
	case id.Kind == catalog.Schema && p.Name != "SCHEMATA": // the master has the schema, but without options
		return newRecipe(id, "ALTER DATABASE "+sqltext.Name(id.Name)+" READ ONLY = 0"), nil
	case id.Kind == catalog.Schema:
		contents, err := catalog.List(ctx, s, catalog.Scope{Schema: id.Name}, catalog.Contents...)
		if err == nil && len(contents) > 0 {
			err = fmt.Errorf("%v is not empty: %w", id, errNotRecreated)
		}
		return newRecipe(id, id.Drop()), err
	}
	return newRecipe(id, id.Drop()), nil
}

// accountRows returns the condition that selects an account's rows in the grant table of a chunk.
func accountRows(p Chunk, id catalog.ID) string {
	src, _ := sourceOf(p)
	columns := strings.Fields(src.columns)
	return sqltext.Name(columns[0]) + " = " + sqltext.Text(id.Schema) + " AND " + sqltext.Name(columns[1]) + " = " + sqltext.Text(id.Name)
}

func deleteRows(t Table, condition string) string {
	return "DELETE FROM " + name(t) + " WHERE " + condition
}

// copyGrants returns the statements that copy the selected rows of a grant table.
func copyGrants(ctx context.Context, s Session, t Table, condition string) ([]string, error) {
	d, err := describe(ctx, s, t)
	if err != nil {
		return nil, err
	}
	statements := []string{Settings, "START TRANSACTION", deleteRows(t, condition)}
	err = d.Read(ctx, s, table.Filter{Where: condition}, func(row table.Row) error {
		statements = append(statements, string(d.AppendInsert(nil, row)))
		return nil
	})
	return append(statements, "COMMIT", reloadGrants), err
}

func schemaStatements(ctx context.Context, s Session, schema string) ([]string, error) {
	rows, err := table.Strings(ctx, s, `SELECT default_collation_name, LEFT(default_encryption, 1), options LIKE '%READ ONLY=1%'
		FROM information_schema.schemata JOIN information_schema.schemata_extensions USING (schema_name) WHERE schema_name = ?`, schema)
	if err != nil || len(rows) != 1 {
		return nil, errors.Join(err, errChanged)
	}
	alter := "ALTER DATABASE " + sqltext.Name(schema)
	return []string{
		"CREATE DATABASE IF NOT EXISTS " + sqltext.Name(schema),
		alter + " READ ONLY = 0 COLLATE " + sqltext.Name(rows[0][0]) + " ENCRYPTION " + sqltext.Text(rows[0][1]),
		alter + " READ ONLY = " + rows[0][2],
	}, nil
}

// objectStatements returns the statements that replace an object. An event gets the status that
// replication gives it, from which a promotion restores the master's.
func objectStatements(ctx context.Context, s Session, id catalog.ID) ([]string, error) {
	o, err := catalog.Read(ctx, s, id)
	if err != nil {
		return nil, fmt.Errorf("read %v: %w", id, err)
	}
	statements := o.Statements()
	if id.Kind == catalog.Event {
		create := &statements[len(statements)-2]
		*create = ddl.DisabledOnReplica(*create, o.Mode())
	}
	return slices.Concat([]string{id.Drop()}, statements), nil
}

// routineStatements also restores the grants on a routine or library, which are dropped with it.
func routineStatements(ctx context.Context, s Session, id catalog.ID) ([]string, error) {
	statements, err := objectStatements(ctx, s, id)
	if err != nil {
		return nil, err
	}
	grants, err := copyGrants(ctx, s, Table{"mysql", "procs_priv"},
		"db = "+sqltext.Text(id.Schema)+" AND routine_name = "+sqltext.Text(id.Name)+" AND routine_type = "+sqltext.Text(strings.ToUpper(string(id.Kind))))
	return append(statements, grants...), err
}

// triggerStatements replaces all triggers of a trigger's table, which preserves their order.
func triggerStatements(ctx context.Context, s Session, id catalog.ID) ([]string, error) {
	on := table.Name{Schema: id.Schema}
	err := queryValue(ctx, s, &on.Name,
		"SELECT event_object_table FROM information_schema.triggers WHERE trigger_schema = ? AND trigger_name = ?", id.Schema, id.Name)
	if err != nil {
		return nil, err
	}
	return withTriggers(ctx, s, on, nil)
}

func tableStatements(ctx context.Context, s Session, id catalog.ID) ([]string, error) {
	if err := requireNoRows(ctx, s, id); err != nil {
		return nil, err
	}
	statements, err := objectStatements(ctx, s, id)
	if err != nil {
		return nil, err
	}
	return withTriggers(ctx, s, id.Qualified(), statements)
}

// withTriggers appends the statements that replace the triggers of a table.
func withTriggers(ctx context.Context, s Session, on table.Name, statements []string) ([]string, error) {
	triggers, err := catalog.List(ctx, s, catalog.Only(on), catalog.Trigger)
	if err != nil {
		return nil, err
	}
	for _, t := range triggers {
		more, err := objectStatements(ctx, s, t.ID)
		if err != nil {
			return nil, err
		}
		statements = append(statements, more...)
	}
	return statements, nil
}

// requireNoRows returns an error if a table exists and has rows.
func requireNoRows(ctx context.Context, s Session, id catalog.ID) error {
	var hasRows bool
	err := queryValue(ctx, s, &hasRows, "SELECT EXISTS (SELECT 1 FROM "+id.Qualified().Quoted()+")")
	switch {
	case wire.HasCode(err, wire.CodeNoSuchTable):
		return nil
	case hasRows:
		return fmt.Errorf("%v has rows: %w", id, errNotRecreated)
	}
	return err
}
