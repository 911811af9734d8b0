package sqladmin

import (
	"context"
	"errors"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/table"
)

// Tables inspects client tables.
type Tables struct{ *Client }

// ErrCascades is returned if a change to one row may cascade to other rows of the same table.
var ErrCascades = errors.New("the table has a self-referencing foreign key")

// Generated returns the AUTO_INCREMENT column of a table, or "" if it has none. It returns
// ErrCascades if the table has a self-referencing foreign key.
func (t *Tables) Generated(ctx context.Context, schema, name string) (string, error) {
	var cascades bool
	if err := t.db.QueryRowContext(ctx,
		"SELECT EXISTS(SELECT 1 FROM information_schema.referential_constraints WHERE constraint_schema = ? AND table_name = ? AND referenced_table_name = ?)",
		schema, name, name).Scan(&cascades); err != nil {
		return "", fmt.Errorf("look for foreign keys of %s.%s: %w", schema, name, err)
	}
	if cascades {
		return "", ErrCascades
	}
	d, err := table.Describe(ctx, t.db, table.Name{Schema: schema, Name: name})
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
