package mysqld

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// localWriter writes into this server alone: past its binary log, and past super_read_only.
type localWriter struct {
	*agentClient
	life *supervisor
}

// gapLimit bounds the end of a moment in which a server is without super_read_only.
const gapLimit = 10 * time.Second

// acceptDefinitions precedes a local ALTER TABLE. The server validates the whole definition again, which
// stricter settings could reject.
const acceptDefinitions = "SET SESSION sql_mode = 'ALLOW_INVALID_DATES', innodb_strict_mode = OFF, sql_require_primary_key = OFF, sql_generate_invisible_primary_key = OFF"

// write calls f with a connection that writes past the binary log, and past
// super_read_only. The caller sees to it that nobody else writes meanwhile.
func (w *localWriter) write(ctx context.Context, f func(*sql.Conn) error) (err error) {
	if w.life.altering() { // super_read_only could not be set again until it ends
		return ErrNotNow
	}
	conn, err := w.db.Conn(ctx)
	if err != nil {
		return err
	}
	// The connection does not write the binary log any more: nobody else may have it.
	defer discard(conn)
	if err := run(ctx, conn, "disable binary logging", "SET SESSION sql_log_bin = 0"); err != nil {
		return err
	}
	readOnly, err := w.someReadOnly(ctx)
	if err != nil {
		return err
	}
	if readOnly {
		if err := run(ctx, conn, "clear super_read_only", "SET GLOBAL super_read_only = OFF"); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, w.close(ctx, conn)) }()
	}
	if err := f(conn); err != nil {
		return err
	}
	return w.flush(ctx)
}

// close sets super_read_only again, whatever has happened, or ends the server.
func (w *localWriter) close(ctx context.Context, conn *sql.Conn) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), gapLimit)
	defer cancel()
	err := run(ctx, conn, "set super_read_only", "SET GLOBAL super_read_only = ON")
	if err != nil && ctx.Err() == nil { // the connection has ended, as it does with the caller's ctx
		err = w.exec(ctx, "set super_read_only", "SET GLOBAL super_read_only = ON")
	}
	if err == nil {
		return nil
	}
	w.cfg.Logger.Error("killing mysqld: it cannot be made read-only again", telemetry.KeyError, err)
	return errors.Join(err, w.life.Kill())
}

func run(ctx context.Context, conn *sql.Conn, what, query string, args ...any) error {
	if _, err := conn.ExecContext(ctx, query, args...); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}
