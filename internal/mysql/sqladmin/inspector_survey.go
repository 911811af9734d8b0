package sqladmin

import (
	"context"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/table"
)

// WithExpressionsOrFullText returns the tables that have a generated column, a functional index, a
// check constraint or a FULLTEXT index. It opens no table.
func (i *Inspector) WithExpressionsOrFullText(ctx context.Context) ([]table.Name, error) {
	names, err := table.Collect(ctx, i.db, `SELECT table_schema, table_name FROM information_schema.columns WHERE generation_expression <> ''
		UNION SELECT table_schema, table_name FROM information_schema.table_constraints WHERE constraint_type = 'CHECK'
		UNION SELECT table_schema, table_name FROM information_schema.statistics WHERE expression IS NOT NULL OR index_type = 'FULLTEXT'`,
		nil, func(n *table.Name) []any { return []any{&n.Schema, &n.Name} })
	if err != nil {
		return nil, fmt.Errorf("read definitions: %w", err)
	}
	return names, nil
}
