package datadir

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/phxsql/phxsql/internal/platform/hint"
)

// restoringName is the marker file of a restore in progress.
const restoringName = "restoring"

// ErrRestoring means that a data directory holds an incomplete restore.
var ErrRestoring = errors.New("a restore into the data directory has not finished")

// Restoring reports whether a restore into a data directory has started and not finished.
func Restoring(dir string) bool {
	_, err := os.Lstat(filepath.Join(dir, restoringName))
	return err == nil
}

// BeginRestore marks the start of a restore. Claim rejects the directory until EndRestore.
func BeginRestore(dir string) error {
	return WriteFile(filepath.Join(dir, restoringName), []byte("'phxsql restore' has not ended: run it again\n"))
}

// EndRestore marks the restore as complete.
func EndRestore(dir string) error { return os.Remove(filepath.Join(dir, restoringName)) }

func checkRestored(dir string) error {
	if !Restoring(dir) {
		return nil
	}
	return hint.Add(ErrRestoring, "repeat the same 'phxsql restore' command, which starts over, or empty "+dir)
}
