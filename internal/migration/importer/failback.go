package importer

import (
	"context"
	"fmt"
	"strconv"

	"github.com/phxsql/phxsql/internal/mysql/table"
)

// CreateReplicaAccount creates an account that may only read the cluster's binary log. If the
// account exists, its password is changed. It returns the end position of the binary log after the
// change.
func (c *Cluster) CreateReplicaAccount(ctx context.Context, user, password string) (end Position, err error) {
	for _, s := range []struct {
		text string
		args []any
	}{
		{"CREATE USER IF NOT EXISTS ? IDENTIFIED BY ?", []any{user, password}},
		{"ALTER USER ? IDENTIFIED WITH caching_sha2_password BY ? PASSWORD EXPIRE NEVER", []any{user, password}},
		{"GRANT REPLICATION SLAVE ON *.* TO ?", []any{user}},
	} {
		if _, err := c.db.ExecContext(ctx, s.text, s.args...); err != nil {
			return end, fmt.Errorf("create the account %s: %w", user, err)
		}
	}
	row, err := table.FirstRecord(ctx, c.db, "SHOW BINARY LOG STATUS")
	if err == nil {
		end.File = row["file"]
		end.Offset, err = strconv.ParseUint(row["position"], 10, 64)
	}
	if err != nil {
		return end, fmt.Errorf("read the position of the cluster's binary log: %w", err)
	}
	return end, nil
}

// Value returns the single value that a query yields on the source server.
func (o *Source) Value(ctx context.Context, query string) (value string, err error) {
	err = o.db.QueryRowContext(ctx, query).Scan(&value)
	return value, err
}
