package sqladmin

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// EachRow calls f for each row of a query, which must finish within QueryTimeout.
func EachRow(ctx context.Context, q table.Session, query string, args []any, f func(*sql.Rows) error) error {
	ctx, cancel := context.WithTimeout(ctx, QueryTimeout)
	defer cancel()
	return table.Inspect(ctx, q, query, args, f)
}

// CollectRows is like table.Collect, but the query must finish within QueryTimeout.
func CollectRows[T any](ctx context.Context, q table.Queryer, query string, args []any, fields func(*T) []any) ([]T, error) {
	ctx, cancel := context.WithTimeout(ctx, QueryTimeout)
	defer cancel()
	return table.Collect(ctx, q, query, args, fields)
}

// QueryRows calls the given function for each row of a query, which must finish within QueryTimeout.
func (c *Client) QueryRows(ctx context.Context, what, query string, args []any, row func(*sql.Rows) error) error {
	if err := EachRow(ctx, c.db, query, args, row); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// IgnoreCode returns nil if err is a MySQL error with the given number. Otherwise it returns err.
func IgnoreCode(err error, number uint16) error {
	if wire.HasCode(err, number) {
		return nil
	}
	return err
}

// ExecOn executes a statement on one connection. The parameter what describes the action in error
// messages.
func ExecOn(ctx context.Context, conn *sql.Conn, what, query string, args ...any) error {
	if _, err := conn.ExecContext(ctx, query, args...); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// IsLockTimeout reports whether err is a lock wait timeout.
func IsLockTimeout(err error) bool {
	return wire.HasCode(err, wire.CodeLockWaitTimeout)
}

// ShortLockWait limits a session's lock waits to one second. For example, the agent uses it when it
// changes an account on a follower, so that super_read_only stays off only briefly.
const ShortLockWait = "SET SESSION lock_wait_timeout = 1"
