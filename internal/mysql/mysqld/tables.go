package mysqld

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
)

// Tables tells of the clients' tables.
type Tables struct{ *agentClient }

// ErrCascades says that a change of one row may change others of the same table.
var ErrCascades = errors.New("a foreign key leads from the table to itself")

// Generated is the AUTO_INCREMENT column of a table; "" if it has none. It answers ErrCascades if
// a foreign key of the table refers to the table itself.
func (t *Tables) Generated(ctx context.Context, schema, table string) (string, error) {
	var cascades bool
	if err := t.db.QueryRowContext(ctx, "SELECT EXISTS(SELECT 1 FROM information_schema.referential_constraints WHERE constraint_schema = ? AND table_name = ? AND referenced_table_name = ?)", schema, table, table).Scan(&cascades); err != nil {
		return "", fmt.Errorf("look for foreign keys of %s.%s: %w", schema, table, err)
	}
	if cascades {
		return "", ErrCascades
	}
	var name string
	err := t.db.QueryRowContext(ctx, "SELECT column_name FROM information_schema.columns WHERE table_schema = ? AND table_name = ? AND extra LIKE '%auto_increment%'", schema, table).Scan(&name)
	if err != nil && !errors.Is(err, sql.ErrNoRows) {
		return "", fmt.Errorf("look for generated values of %s.%s: %w", schema, table, err)
	}
	return name, nil
}
