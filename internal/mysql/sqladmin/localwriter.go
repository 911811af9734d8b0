package sqladmin

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// localWriter writes only to this server, bypassing the binary log and super_read_only.
type localWriter struct {
	*Client
	life *lifecycle
}

// cleanupTimeout limits steps that must run even after the caller has given up, such as setting
// super_read_only again.
const cleanupTimeout = 10 * time.Second

// acceptDefinitions relaxes the session's settings before a local ALTER TABLE. The server validates
// the whole table definition again, and strict settings could reject an existing table.
const acceptDefinitions = "SET SESSION sql_mode = 'ALLOW_INVALID_DATES', innodb_strict_mode = OFF, " +
	"sql_require_primary_key = OFF, sql_generate_invisible_primary_key = OFF"

// write calls f with a connection that bypasses the binary log and super_read_only. The caller must
// ensure that there are no other writers meanwhile.
func (w *localWriter) write(ctx context.Context, f func(*sql.Conn) error) (err error) {
	// Refuse while this follower runs an ALTER TABLE that must not commit yet (a HeldAlter). That
	// statement would block the SET GLOBAL super_read_only = ON at the end of the write.
	if w.life.altering() {
		return ErrBusy
	}
	conn, err := w.db.Conn(ctx)
	if err != nil {
		return err
	}
	// Binary logging is disabled on this connection, so it must not return to the pool.
	defer reconnect.Discard(conn)
	if err := ExecOn(ctx, conn, "disable binary logging", "SET SESSION sql_log_bin = 0"); err != nil {
		return err
	}
	readOnly, err := w.AnyReadOnly(ctx)
	if err != nil {
		return err
	}
	if readOnly {
		defer func() { err = errors.Join(err, w.restoreReadOnly(ctx, conn)) }()
		if err := clearSuperReadOnly(ctx, conn); err != nil {
			return err
		}
	}
	if err := f(conn); err != nil {
		return err
	}
	return w.flush(ctx)
}

// clearSuperReadOnly clears super_read_only. It waits for the result even if ctx ends. Otherwise
// the server might execute the statement late, after the caller has set super_read_only again. Call
// restoreReadOnly even after an error, because the statement may have taken effect.
func clearSuperReadOnly(ctx context.Context, conn *sql.Conn) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	return ExecOn(ctx, conn, "clear super_read_only", "SET GLOBAL super_read_only = OFF")
}

// restoreReadOnly sets super_read_only again, even if ctx has ended. If that fails, it kills the
// server.
func (w *localWriter) restoreReadOnly(ctx context.Context, conn *sql.Conn) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	err := ExecOn(ctx, conn, "set super_read_only", "SET GLOBAL super_read_only = ON")
	if err != nil && ctx.Err() == nil { // retry on another connection, because the caller's cancellation may have closed this one
		err = w.Exec(ctx, "set super_read_only", "SET GLOBAL super_read_only = ON")
	}
	if err == nil {
		return nil
	}
	w.cfg.Logger.Error("killing mysqld: it cannot be made read-only again", telemetry.KeyError, err)
	return errors.Join(err, w.life.Kill())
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

// ShortLockWait limits a session's lock waits to one second. This bounds the duration of an
// account change, during which super_read_only is off.
const ShortLockWait = "SET SESSION lock_wait_timeout = 1"
