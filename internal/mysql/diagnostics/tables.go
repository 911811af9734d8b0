package diagnostics

import (
	"context"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
)

// Tables inspects client tables.
type Tables struct{ *sqladmin.Client }

// hasAction selects the foreign keys that change rows of their table.
const hasAction = "(update_rule IN ('CASCADE', 'SET NULL') OR delete_rule IN ('CASCADE', 'SET NULL'))"

// Cascades maps each parent table to the child tables that it changes through foreign key actions.
// The names have the form schema.table.
func (t *Tables) Cascades(ctx context.Context) (map[string][]string, error) {
	keys, err := sqladmin.CollectRows(ctx, t.DB(),
		"SELECT DISTINCT CONCAT(unique_constraint_schema, '.', referenced_table_name), CONCAT(constraint_schema, '.', table_name)"+
			" FROM information_schema.referential_constraints WHERE "+hasAction+" ORDER BY 1, 2",
		nil, func(k *[2]string) []any { return []any{&k[0], &k[1]} })
	if err != nil {
		return nil, fmt.Errorf("list foreign keys: %w", err)
	}
	children := map[string][]string{}
	for _, k := range keys {
		children[k[0]] = append(children[k[0]], k[1])
	}
	return children, nil
}
