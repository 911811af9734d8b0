package mysqld

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/innodb"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// InnoDB encrypts only what it writes from now on, so older rows stay readable in its logs. The first start
// with encryption truncates the undo tablespaces. A normal shutdown erases the redo log, the doublewrite files, and the
// merged entries of the change buffer.

const (
	// These empty files in the data directory exist while the respective log may have plain rows.
	plainUndoName = "phxsql_plain_undo"
	plainRedoName = "phxsql_plain_redo"
	// erasingName is the file in the data directory that lists the files of the system tablespace while they are overwritten.
	erasingName = "phxsql_erasing"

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

// planErasure is called before a shutdown. Call its result once the server has exited normally.
func (e *Encryption) planErasure(ctx context.Context) (erase func()) {
	if e.ring == nil {
		return func() {}
	}
	var flushes bool
	doublewrite, err := e.doublewriteFiles(ctx)
	if err != nil || e.QueryRow(ctx, "read the kind of shutdown", "SELECT @@innodb_fast_shutdown < 2", &flushes) != nil || !flushes {
		return func() {} // the next start may need the files
	}
	system, unknown := e.systemFiles(ctx)
	return func() {
		if err := errors.Join(e.cfg.eraseRecoveryFiles(doublewrite), unknown, e.cfg.eraseChangeBuffer(system)); err != nil {
			e.cfg.Logger.Warn("unencrypted pages are not erased", telemetry.KeyError, err)
		}
	}
}

// eraseChangeBuffer takes the names of the system tablespace's files.
func (c Config) eraseChangeBuffer(names []string) error {
	if len(names) == 0 {
		return nil
	}
	if err := datadir.Save(c.dataPath(erasingName), names); err != nil {
		return err
	}
	return c.finishErasure()
}

// finishErasure erases the change buffer if that has been begun. A start must call it, because a power failure can tear a page.
func (c Config) finishErasure() error {
	names, _, err := datadir.Load[[]string](c.dataPath(erasingName))
	if err != nil || len(names) == 0 {
		return err
	}
	var files []string
	for _, name := range names {
		files = append(files, c.dataPath(name))
	}
	if err := innodb.EraseChangeBuffer(files); err != nil {
		return fmt.Errorf("erase the change buffer: %w", err)
	}
	return datadir.Remove(c.dataPath(erasingName))
}

func (e *Encryption) doublewriteFiles(ctx context.Context) ([]string, error) {
	var dir string
	if err := e.QueryRow(ctx, "find the doublewrite files", "SELECT IFNULL(@@innodb_doublewrite_dir, '.')", &dir); err != nil {
		return nil, err
	}
	if dir != "" && !strings.ContainsAny(dir[:1], "./#") {
		dir = "#" + dir // as InnoDB does, to tell it from a schema
	}
	return filesIn(e.cfg.resolve(dir), "#ib_*.dblwr")
}

// eraseRecoveryFiles removes the doublewrite files, which InnoDB creates again, and the plain part of the redo log.
func (c Config) eraseRecoveryFiles(doublewrite []string) (err error) {
	for _, path := range doublewrite {
		err = errors.Join(err, os.Remove(path))
	}
	if err != nil || !exists(c.dataPath(plainRedoName)) {
		return err
	}
	redo, err := filesIn(c.dataPath("#innodb_redo"), "#ib_redo*")
	for _, path := range redo {
		err = errors.Join(err, innodb.ErasePlainRedo(path))
	}
	if err != nil {
		return err
	}
	return datadir.Remove(c.dataPath(plainRedoName))
}
