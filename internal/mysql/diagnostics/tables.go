package diagnostics

import (
	"context"
	"errors"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// Tables inspects client tables.
type Tables struct{ *sqladmin.Client }

// ErrCascades is returned if a change to one row may cascade to other rows of the same table.
var ErrCascades = errors.New("the table has a self-referencing foreign key")

// AutoIncrementColumn returns the AUTO_INCREMENT column of a table, or "" if it has none. It
// returns ErrCascades if the table has a self-referencing foreign key.
func (t *Tables) AutoIncrementColumn(ctx context.Context, schema, name string) (string, error) {
	var cascades bool
	if err := t.DB().QueryRowContext(ctx,
		"SELECT EXISTS(SELECT 1 FROM information_schema.referential_constraints WHERE constraint_schema = ? AND table_name = ?"+
			" AND unique_constraint_schema = ? AND referenced_table_name = ?)",
		schema, name, schema, name).Scan(&cascades); err != nil {
		return "", fmt.Errorf("look for foreign keys of %s.%s: %w", schema, name, err)
	}
	if cascades {
		return "", ErrCascades
	}
	d, err := table.Describe(ctx, t.DB(), table.Name{Schema: schema, Name: name})
	if err != nil && !errors.Is(err, table.ErrNotFound) {
		return "", err
	}
	for _, c := range d.Columns {
		if c.AutoIncrement {
			return c.Name, nil
		}
	}
	return "", nil
}

// Cascades maps each parent table to the child tables that it changes through foreign key actions.
// The names have the form schema.table.
func (t *Tables) Cascades(ctx context.Context) (children map[string][]string, err error) {
	return t.cascades(ctx, "TRUE")
}

// UnloggedCascades returns the foreign key cascades whose row changes are missing from the binary
// log, in the same form as Cascades. It returns nothing if the server logs those changes.
func (t *Tables) UnloggedCascades(ctx context.Context) (children map[string][]string, err error) {
	return t.cascades(ctx, "TRUE /*!90600 AND @@GLOBAL.innodb_native_foreign_keys */")
}

func (t *Tables) cascades(ctx context.Context, condition string) (map[string][]string, error) {
	keys, err := sqladmin.CollectRows(ctx, t.DB(),
		"SELECT DISTINCT CONCAT(unique_constraint_schema, '.', referenced_table_name), CONCAT(constraint_schema, '.', table_name)"+
			" FROM information_schema.referential_constraints WHERE (update_rule IN ('CASCADE', 'SET NULL') OR delete_rule IN ('CASCADE', 'SET NULL')) AND "+
			condition+" ORDER BY 1, 2", nil, func(k *[2]string) []any { return []any{&k[0], &k[1]} })
	if err != nil {
		return nil, fmt.Errorf("list foreign keys: %w", err)
	}
	children := map[string][]string{}
	for _, k := range keys {
		children[k[0]] = append(children[k[0]], k[1])
	}
	return children, nil
}
