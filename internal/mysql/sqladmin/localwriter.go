package sqladmin

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// LocalWriter writes only to this server, bypassing the binary log and super_read_only.
type LocalWriter struct {
	*Client
	life   *Lifecycle
	binlog *Binlog
	active atomic.Int32 // number of callers that have cleared super_read_only, or are about to
}

// CleanupTimeout limits steps that must run even after the caller has given up, such as setting
// super_read_only again.
const CleanupTimeout = 10 * time.Second

// AcceptDefinitions relaxes the session's settings before a local ALTER TABLE. The server validates
// the whole table definition again, and strict settings could reject an existing table.
const AcceptDefinitions = "SET SESSION sql_mode = 'ALLOW_INVALID_DATES', innodb_strict_mode = OFF, " +
	"sql_require_primary_key = OFF, sql_generate_invisible_primary_key = OFF"

// Write calls f with a connection that bypasses the binary log and super_read_only. The caller must
// ensure that the server's role does not change meanwhile.
func (w *LocalWriter) Write(ctx context.Context, f func(*sql.Conn) error) (err error) {
	// Refuse while this follower runs an ALTER TABLE that must not commit yet (a HeldAlter). That
	// statement would block the SET GLOBAL super_read_only = ON at the end of the write.
	if w.life.Altering() {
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
		restore, failed := w.ClearSuperReadOnly(ctx, conn)
		defer func() { err = errors.Join(err, restore()) }()
		if failed != nil {
			return failed
		}
	}
	if err := f(conn); err != nil {
		return err
	}
	return w.SyncRedoLog(ctx)
}

// ClearSuperReadOnly clears super_read_only on a read-only server. The caller must call the returned
// function even after an error, because the statement may have taken effect. That function sets
// super_read_only again, or else kills the server.
//
// Meanwhile, only read_only is set, so a client with CONNECTION_ADMIN could write. To keep such a
// Write from committing, clearSuperReadOnly enables semi-sync. The client's commit then waits for
// an acknowledgement that never arrives, and blocks SET GLOBAL super_read_only = ON. In that case,
// the returned function kills the server, and the next start rolls the write back.
//
// A client's FLUSH can get the server killed too, because it can block the applier while it waits
// for an acknowledgement. To avoid these kills, the proxy refuses both writes and such FLUSH
// statements; see Admin.WritesLocally.
//
// All statements run to their end even if ctx is canceled. Otherwise the server might execute an
// abandoned statement after the call has returned.
func (w *LocalWriter) ClearSuperReadOnly(ctx context.Context, conn *sql.Conn) (restore func() error, err error) {
	w.active.Add(1)
	w.binlog.switching.Lock()
	defer w.binlog.switching.Unlock()
	ctx = context.WithoutCancel(ctx)
	limited, cancel := context.WithTimeout(ctx, CleanupTimeout)
	defer cancel()
	var waited bool
	if err := conn.QueryRowContext(limited, "SELECT @@GLOBAL.rpl_semi_sync_source_enabled").Scan(&waited); err != nil {
		w.active.Add(-1)
		return func() error { return nil }, fmt.Errorf("clear super_read_only: %w", err)
	}
	statements := []string{"SET GLOBAL super_read_only = ON"}
	if !waited {
		statements = append(statements, semiSyncOff) // this releases statements such as FLUSH STATUS
	}
	if err = table.Exec(limited, conn, semiSyncOn, "SET GLOBAL super_read_only = OFF"); err != nil {
		err = fmt.Errorf("clear super_read_only: %w", err)
	}
	return func() error { return w.restoreReadOnly(ctx, conn, statements) }, err
}

// ClearReadOnly also clears read_only, for statements that the server skips under that variable. It may be called only
// between ClearSuperReadOnly and its restore function, which sets both variables again. The safeguards described there
// apply to the writes of all clients.
func (w *LocalWriter) ClearReadOnly(ctx context.Context, conn *sql.Conn) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), CleanupTimeout)
	defer cancel()
	w.seemsWritable.Or(1)
	return ExecOn(ctx, conn, "clear read_only", "SET GLOBAL read_only = OFF")
}

// restoreReadOnly executes the statements that undo clearSuperReadOnly. If that fails, it kills the
// server.
func (w *LocalWriter) restoreReadOnly(ctx context.Context, conn *sql.Conn, statements []string) error {
	defer w.active.Add(-1)
	w.binlog.switching.Lock()
	defer w.binlog.switching.Unlock()
	defer func() { w.seemsWritable.Add(w.seemsWritable.Load() % 2) }()
	ctx, cancel := context.WithTimeout(ctx, CleanupTimeout)
	defer cancel()
	err := table.Exec(ctx, conn, statements...)
	if err != nil && ctx.Err() == nil { // retry on another connection, because the caller's cancellation may have closed this one
		err = table.Exec(ctx, w.db, statements...)
	}
	if err == nil {
		return nil
	}
	w.cfg.Logger.Error("killing mysqld: it cannot be made read-only again", telemetry.KeyError, err)
	return errors.Join(fmt.Errorf("set super_read_only: %w", err), w.life.Kill())
}
