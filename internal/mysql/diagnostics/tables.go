package diagnostics

import (
	"context"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// Tables inspects client tables.
type Tables struct{ *sqladmin.Client }

// Cascades maps each parent table to the child tables that it changes through foreign key actions.
// The names have the form schema.table.
func (t *Tables) Cascades(ctx context.Context) (map[string][]string, error) {
	keys, err := table.Loader(ctx, t.DB()).ActingReferences()
	if err != nil {
		return nil, err
	}
	children := map[string][]string{}
	for _, k := range keys { // those of one child are adjacent
		parent, child := k.Parent.String(), k.Child.String()
		if known := children[parent]; known == nil || known[len(known)-1] != child {
			children[parent] = append(known, child)
		}
	}
	return children, nil
}
