package mysqld

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/keyring"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// Keys returns the server's keyring, or nil without Config.KeyDir. It does not access the key directory.
func (e *Encryption) Keys() keyring.Keys {
	if e.ring == nil {
		return nil
	}
	return e.ring.Keys()
}

// DataKeys returns the part of Keys that opens every clone that the server has completed.
func (e *Encryption) DataKeys() keyring.Keys { return e.Keys().InnoDB() }

// VerifyKeys is keyring.Ring.Verify, for a server with Config.KeyDir.
func (e *Encryption) VerifyKeys() error { return e.ring.Verify() }

// CheckWorkingCopy is keyring.Ring.CheckWorkingCopy, for a server with Config.KeyDir.
func (e *Encryption) CheckWorkingCopy() error { return e.ring.CheckWorkingCopy() }

// FlushKeys is keyring.Ring.Flush, for a server with Config.KeyDir.
func (e *Encryption) FlushKeys(ctx context.Context) error { return e.ring.Flush(ctx) }

// prepareKeyring checks the keyring before a start, and guards it for the new process. The caller holds supervisor.work.
func (e *Encryption) prepareKeyring(ctx context.Context) error {
	if e.ring == nil {
		return nil
	}
	own, err := e.userKeys(ctx)
	if err != nil {
		return fmt.Errorf("%w: %w", keyring.ErrUnusable, err)
	}
	if err := e.ring.Prepare(own); err != nil {
		return err
	}
	e.life.plugins.keyring, err = e.ring.Guard(keyring.GuardOptions{
		Approve: e.ApproveRotation,
		Refused: func(cause error) { e.cfg.Logger.Warn("change of the keyring refused", telemetry.KeyError, cause) },
		Kill: func(cause error) {
			e.cfg.Logger.Error("mysqld killed because its keyring cannot be saved", telemetry.KeyError, errors.Join(cause, e.life.Kill()))
		},
	})
	return err
}

// explainStart adds keyring.ErrUnusable to the error of a start during which a key could not be stored.
func (e *Encryption) explainStart(err error) error {
	if e.ring == nil || e.ring.Refusal() == nil {
		return err
	}
	return fmt.Errorf("%w: %w: %w", keyring.ErrUnusable, e.ring.Refusal(), err)
}

// close releases what a server that has exited has used.
func (e *Encryption) close() error {
	if e.ring == nil {
		return nil
	}
	e.life.work.Lock()
	defer e.life.work.Unlock()
	return errors.Join(e.cfg.removeTemporaryTablespaces(), e.ring.Close())
}

// Rotate replaces the master keys of InnoDB and of the binary and relay logs, on this server only. The caller must
// ensure that the server's role does not change meanwhile. After sqladmin.ErrBusy, it should try again. The new keys
// are durable, but only FlushKeys ensures that they are in the key directory.
func (e *Encryption) Rotate(ctx context.Context) error {
	if !e.life.work.TryLock() {
		return fmt.Errorf("rotate MySQL's keys: %w", sqladmin.ErrBusy)
	}
	defer e.life.work.Unlock()
	err := e.local.Write(ctx, func(conn *sql.Conn) error {
		return table.Exec(ctx, conn, sqladmin.ShortLockWait, "ALTER INSTANCE ROTATE INNODB MASTER KEY", "ALTER INSTANCE ROTATE BINLOG MASTER KEY")
	})
	if sqladmin.IsLockTimeout(err) {
		err = fmt.Errorf("%w: %w", sqladmin.ErrBusy, err)
	} else if wire.HasCode(err, wire.CodeKeyNotInKeyring, wire.CodeBinlogKeyNotStored) {
		err = cmp.Or(e.ring.Refusal(), err)
	}
	if err != nil {
		return fmt.Errorf("rotate MySQL's keys: %w", err)
	}
	return nil
}
