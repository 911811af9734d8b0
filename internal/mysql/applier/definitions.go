package applier

import (
	"context"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// HasExecuted waits up to the given time for the server to execute the GTID set, and reports whether
// it has. Unlike AwaitExecuted, it does not make the source send smaller batches meanwhile.
func (r *Replica) HasExecuted(ctx context.Context, set string, limit time.Duration) (bool, error) {
	late, err := r.waitOnce(ctx, set, limit)
	return !late && err == nil, err
}

// ShowCreate returns the output of SHOW CREATE TABLE, or table.ErrNotFound.
func (r *Replica) ShowCreate(ctx context.Context, name table.Name) (string, error) {
	var ignored, text string
	err := r.DB().QueryRowContext(ctx, "SHOW CREATE TABLE "+name.Quoted()).Scan(&ignored, &text)
	if wire.HasCode(err, wire.CodeNoSuchTable, wire.CodeUnknownDatabase) {
		err = table.ErrNotFound
	}
	if err != nil {
		return "", fmt.Errorf("read the definition of %v: %w", name, err)
	}
	return text, nil
}

// Children lists the tables that have a foreign key to the given table. The query names the catalog,
// so that the server can use an index of its data dictionary.
func (r *Replica) Children(ctx context.Context, parent table.Name) ([]table.Name, error) {
	children, err := sqladmin.CollectRows(ctx, r.DB(), `SELECT DISTINCT constraint_schema, table_name FROM information_schema.referential_constraints
		WHERE unique_constraint_catalog = 'def' AND unique_constraint_schema = ? AND referenced_table_name = ?`,
		[]any{parent.Schema, parent.Name}, func(n *table.Name) []any { return []any{&n.Schema, &n.Name} })
	if err != nil {
		return nil, fmt.Errorf("list the foreign keys to %v: %w", parent, err)
	}
	return children, nil
}
