package mysqld

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/innodb"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// No statement erases the plain blocks of the redo log, or the merged entries of the change buffer.
// The node therefore overwrites them itself after a normal shutdown. These formats are private to
// InnoDB, and a rolling restart would take a mistake to all members, so the erasure has these steps:
//
//  1. Find the plain text, and verify its checksums. Without any, or after an error, write nothing.
//  2. Save the old pages, encrypted, in oldPagesName.
//  3. Overwrite the pages that this file lists.
//  4. Before the next start, restore the pages that a power failure has torn.
//  5. If that start fails, restore all pages. After a successful start, remove the file.
//
// Every page is valid in both forms, and innodb.Editor skips those that InnoDB has written since.
// Any step may therefore be interrupted. The next normal shutdown finds what is left.

const (
	// erasureFailureName is the file in the data directory that tells why the last erasure failed. It
	// serves only the report of Encryption.Plain.
	erasureFailureName = "phxsql_erasure_failed"
	// unsavedErasureName is the file in which PhxSQL 1.4 listed the files of the system tablespace
	// while it overwrote them, without saving their pages.
	unsavedErasureName = "phxsql_erasing"
	redoDirName        = "#innodb_redo"
)

// erasableSeries are the series on which the tests of the erasure run. Both are LTS series, within
// which MySQL supports an in-place downgrade. Their patch releases thus share the formats of their files.
var erasableSeries = []string{"8.4", "9.7"}

func isErasable(v install.Version) bool {
	return v.Flavor == "MySQL" && slices.Contains(erasableSeries, v.Series())
}

// planErasure is called before a shutdown. Call its result once the server has exited normally.
func (e *Encryption) planErasure(ctx context.Context) (erase func()) {
	if e.ring == nil || !isErasable(e.installed().Version) {
		return func() {}
	}
	var flushes bool
	doublewrite, err := e.doublewriteFiles(ctx)
	if err != nil || e.QueryRow(ctx, "read the kind of shutdown", "SELECT @@innodb_fast_shutdown < 2", &flushes) != nil || !flushes {
		return func() {} // the next start may need the files
	}
	system, err := e.systemFiles(ctx)
	if err != nil {
		return func() {}
	}
	return func() {
		var err error
		for _, path := range doublewrite { // InnoDB creates them again
			err = errors.Join(err, os.Remove(path))
		}
		if err == nil {
			err = e.erasePages(system)
		}
		e.noteErasure(err)
	}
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

// erasePages takes the names of the system tablespace's files.
func (e *Encryption) erasePages(system []string) error {
	find := func(found func(innodb.Extent) error) error { return e.cfg.findPlainPages(system, found) }
	var size int64
	err := find(func(x innodb.Extent) error {
		size += int64(len(x.Old))
		return nil
	})
	if err != nil {
		return err
	}
	if size > 0 {
		if err := datadir.CheckFreeSpace(e.cfg.Dir, size, "add space"); err != nil {
			return fmt.Errorf("save the old pages: %w", err)
		}
		if err := e.saveOldPages(find); err != nil {
			return fmt.Errorf("save the old pages: %w", err)
		}
		if err := e.editOldPages((*innodb.Editor).Erase); err != nil {
			return fmt.Errorf("overwrite the old pages: %w", err)
		}
	}
	return datadir.Remove(e.cfg.dataPath(plainRedoName))
}

func (c Config) findPlainPages(system []string, found func(innodb.Extent) error) error {
	data := c.path(dataName)
	if err := innodb.FindMergedEntries(data, system, found); err != nil || !exists(c.dataPath(plainRedoName)) {
		return err
	}
	redo, err := filesIn(c.dataPath(redoDirName), "#ib_redo*")
	if err != nil {
		return err
	}
	for _, path := range redo {
		if err := innodb.FindPlainRedo(data, filepath.Join(redoDirName, filepath.Base(path)), found); err != nil {
			return err
		}
	}
	return nil
}

// noteErasure records the outcome of an erasure for erasureAdvice.
func (e *Encryption) noteErasure(failure error) {
	path := e.cfg.dataPath(erasureFailureName)
	var err error
	if failure == nil {
		err = datadir.Remove(path)
	} else {
		err = datadir.WriteFile(path, []byte(failure.Error()))
	}
	if err := errors.Join(failure, err); err != nil {
		e.cfg.Logger.Warn("unencrypted pages are not erased", telemetry.KeyError, err)
	}
}

// erasureAdvice tells an operator how to get rid of the plain pages that a shutdown would erase.
func (e *Encryption) erasureAdvice() string {
	if v := e.installed().Version; !isErasable(v) {
		return fmt.Sprintf("they are not erased with %s; use MySQL %s, or import the data into a new cluster", v, strings.Join(erasableSeries, " or "))
	}
	if failure, err := os.ReadFile(e.cfg.dataPath(erasureFailureName)); err == nil {
		reason, _, _ := strings.Cut(string(failure), "\n")
		return "their erasure has failed: " + reason + "; if 'phxsql rolling-restart' does not help, import the data into a new cluster"
	}
	return "run 'phxsql rolling-restart' once all tables are encrypted"
}

// repairErasure restores the pages that an interrupted erasure has torn. It must precede each start.
func (e *Encryption) repairErasure() error {
	if exists(e.cfg.dataPath(oldPagesName)) {
		// A damaged copy must not keep intact data from starting. InnoDB detects a torn page itself.
		if err := e.editOldPages((*innodb.Editor).RestoreTorn); err != nil {
			e.cfg.Logger.Warn("erased pages are not checked", telemetry.KeyError, err)
		}
	}
	system, found, err := datadir.Load[[]string](e.cfg.dataPath(unsavedErasureName))
	if err != nil || !found {
		return err
	}
	if err := innodb.RepairChangeBuffer(e.cfg.path(dataName), system); err != nil {
		return fmt.Errorf("repair the change buffer: %w", err)
	}
	return datadir.Remove(e.cfg.dataPath(unsavedErasureName))
}

// undoErasure restores the old pages after a failed start, whatever its cause. The file stays until
// a start succeeds, because the restoration can be interrupted too.
func (e *Encryption) undoErasure() error {
	if !exists(e.cfg.dataPath(oldPagesName)) || e.life.PID() != 0 {
		return nil
	}
	// The report must list the redo log before it has plain blocks again.
	err := datadir.WriteFile(e.cfg.dataPath(plainRedoName), nil)
	if err == nil {
		e.noteErasure(errors.New("mysqld did not start afterward"))
		err = e.editOldPages((*innodb.Editor).Restore)
	}
	if err != nil {
		return fmt.Errorf("restore the erased pages: %w", err)
	}
	return nil
}

// confirmErasure removes the old pages after a successful start.
func (e *Encryption) confirmErasure() {
	path := e.cfg.dataPath(oldPagesName)
	if err := errors.Join(datadir.Remove(path), datadir.Remove(path+datadir.TempSuffix)); err != nil {
		e.cfg.Logger.Warn("copy of erased pages not removed", telemetry.KeyError, err)
	}
}
