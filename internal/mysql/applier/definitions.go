package applier

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/schema"
)

// HasExecuted waits up to the given time for the server to execute the GTID set, and reports whether
// it has. Unlike AwaitExecuted, it does not make the source send smaller batches meanwhile.
func (r *Replica) HasExecuted(ctx context.Context, set string, limit time.Duration) (bool, error) {
	late, err := r.waitOnce(ctx, set, limit)
	return !late && err == nil, err
}

// ShowCreate returns the output of SHOW CREATE TABLE, or schema.ErrNotFound.
func (r *Replica) ShowCreate(ctx context.Context, name table.Name) (string, error) {
	var ignored, text string
	err := r.DB().QueryRowContext(ctx, "SHOW CREATE TABLE "+name.Quoted()).Scan(&ignored, &text)
	if wire.HasCode(err, wire.CodeNoSuchTable, wire.CodeUnknownDatabase) {
		err = schema.ErrNotFound
	}
	if err != nil {
		return "", fmt.Errorf("read the definition of %v: %w", name, err)
	}
	return text, nil
}

// Children lists the tables that have a foreign key to the given table.
func (r *Replica) Children(ctx context.Context, parent table.Name) (children []table.Name, err error) {
	keys, err := table.Loader(ctx, r.DB()).References(parent)
	for _, k := range keys {
		children = append(children, k.Child)
	}
	return slices.Compact(children), err
}
