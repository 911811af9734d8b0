package mysqld

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/innodb"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// InnoDB encrypts only what it writes from now on, so older rows stay readable in its logs. The
// first start with encryption truncates the undo tablespaces. For the redo log, see planErasure.

const (
	// These empty files in the data directory exist while the respective log may have plain rows.
	plainUndoName = "phxsql_plain_undo"
	plainRedoName = "phxsql_plain_redo"

	// spareUndo is an undo tablespace that exists during the truncation, because two must stay active.
	spareUndo     = "phxsql_undo"
	spareUndoFile = spareUndo + ".ibu"
	// undoTimeout limits how long a start waits for the purge of one undo tablespace. The next start tries again.
	undoTimeout = 20 * time.Second
)

func (c Config) dataPath(name string) string { return filepath.Join(c.path(dataName), name) }

// notePlainLogs recognizes data that was used without encryption, here or by the server that it was cloned from.
func (c Config) notePlainLogs() error {
	used := exists(c.dataPath(binlogName+".index")) || exists(c.dataPath("#clone"))
	if c.KeyDir == "" || !used {
		return nil
	}
	if encrypted, err := innodb.Encrypted(c.dataPath("undo_001")); encrypted || err != nil {
		return nil //nolint:nilerr // a crash during a truncation leaves no file, and mysqld reports damage
	}
	return errors.Join(datadir.WriteFile(c.dataPath(plainUndoName), nil), datadir.WriteFile(c.dataPath(plainRedoName), nil))
}

// hasPlainUndo is also true for a clone of a server that has not finished the truncation.
func (c Config) hasPlainUndo() bool {
	return exists(c.dataPath(plainUndoName)) || exists(c.dataPath(spareUndoFile))
}

// eraseUndo truncates the undo tablespaces of a server that has just started, if they have plain pages.
func (e *Encryption) eraseUndo(ctx context.Context) {
	if !e.cfg.hasPlainUndo() {
		return
	}
	err := e.local.Write(ctx, func(conn *sql.Conn) error { return truncateUndo(ctx, conn) })
	if err == nil {
		err = datadir.Remove(e.cfg.dataPath(plainUndoName))
	}
	if err != nil {
		e.cfg.Logger.Warn("unencrypted pages are not erased", telemetry.KeyError, err)
	}
}

func truncateUndo(ctx context.Context, conn *sql.Conn) error {
	if _, err := undoState(ctx, conn, spareUndo); errors.Is(err, sql.ErrNoRows) {
		if err := table.Exec(ctx, conn, "CREATE UNDO TABLESPACE "+spareUndo+" ADD DATAFILE '"+spareUndoFile+"'"); err != nil {
			return err
		}
	}
	// An interrupted attempt can have left one tablespace inactive, which must come first.
	names, err := table.Values[string](ctx, conn, `SELECT name FROM information_schema.innodb_tablespaces
		WHERE space_type = 'Undo' AND (name <> '`+spareUndo+`' OR state <> 'active') ORDER BY state = 'active', name`)
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := emptyUndo(ctx, conn, name, "ALTER UNDO TABLESPACE "+name+" SET ACTIVE"); err != nil {
			return err
		}
	}
	return emptyUndo(ctx, conn, spareUndo, "DROP UNDO TABLESPACE "+spareUndo)
}

// emptyUndo makes InnoDB replace the file of an undo tablespace, and then executes a statement.
func emptyUndo(ctx context.Context, conn *sql.Conn, name, then string) error {
	if err := table.Exec(ctx, conn, "ALTER UNDO TABLESPACE "+name+" SET INACTIVE"); err != nil {
		return err
	}
	empty, err := retry.Within(ctx, undoTimeout, 50*time.Millisecond, func() (bool, error) {
		state, err := undoState(ctx, conn, name)
		return state == "empty", err
	})
	if err != nil {
		return err
	}
	if !empty {
		return fmt.Errorf("truncate %s: a prepared transaction or the purge still needs it", name)
	}
	return table.Exec(ctx, conn, then)
}

func undoState(ctx context.Context, conn *sql.Conn, name string) (state string, err error) {
	err = conn.QueryRowContext(ctx, "SELECT state FROM information_schema.innodb_tablespaces WHERE name = ?", name).Scan(&state)
	return state, err
}
