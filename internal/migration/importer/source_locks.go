package importer

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/phxsql/phxsql/internal/migration/acl"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

// MySQL 5.7 cannot persist super_read_only, and would accept writes again after a restart. A
// cut-over therefore also locks the accounts that can write there, and a failback unlocks them.

// LockHint is the remedy if the import's account may not lock accounts.
var LockHint = "GRANT CREATE USER ON *.* to the import's account; or add super_read_only = ON to the source's option file " +
	"at the cut-over, and use 'phxsql import finish --accept " + problem.ReadOnlyNotPersisted + "'"

// MayLockAccounts reports whether the session's account has the two privileges that
// SetAccountLocks needs on MySQL 5.7: SUPER and CREATE USER.
func MayLockAccounts(ctx context.Context, server table.Queryer) (super, createUser bool, err error) {
	have, err := globalPrivileges(ctx, server)
	return have["ALL PRIVILEGES"] || have["SUPER"], have["ALL PRIVILEGES"] || have["CREATE USER"], err
}

// SetAccountLocks locks or unlocks accounts of the source server, without the binary log. If
// super_read_only is on, it is off meanwhile, and only read_only applies.
func SetAccountLocks(ctx context.Context, db *sql.DB, names []acl.Name, locked bool) error {
	if len(names) == 0 {
		return nil
	}
	conn, err := db.Conn(ctx)
	if err != nil {
		return fmt.Errorf("connect to the source server: %w", err)
	}
	defer reconnect.Discard(conn)
	var readOnly bool
	if err := conn.QueryRowContext(ctx, "SELECT @@GLOBAL.super_read_only").Scan(&readOnly); err != nil {
		return fmt.Errorf("read the source's variables: %w", err)
	}
	clause := "ACCOUNT UNLOCK"
	if locked {
		clause = "ACCOUNT LOCK"
	}
	statements := []string{"SET NAMES utf8mb4, SESSION sql_log_bin = 0, SESSION lock_wait_timeout = 5"}
	if readOnly {
		statements = append(statements, "SET GLOBAL super_read_only = OFF")
	}
	err = table.Exec(ctx, conn, append(statements, acl.AlterAll(names, clause)...)...)
	if readOnly {
		err = errors.Join(err, table.Exec(ctx, conn, "SET GLOBAL super_read_only = ON"))
	}
	if err != nil {
		return fmt.Errorf("run ALTER USER ... %s on the source server: %w", clause, err)
	}
	return nil
}

// accountLocks reports that the cut-over will be refused, because it cannot lock the accounts.
func (c *checker) accountLocks(ctx context.Context) error {
	if c.facts.CopyOnly || !c.source.Version.Before(8, 0, 0) {
		return nil
	}
	super, createUser, err := MayLockAccounts(ctx, c.conn)
	if err == nil && super && !createUser {
		c.report.add(Finding{Name: problem.ReadOnlyNotPersisted, Severity: Note, Do: LockHint,
			What: "MySQL 5.7 is writable again after a restart, so the cut-over locks its accounts, which the import's account may not do"})
	}
	return err
}
