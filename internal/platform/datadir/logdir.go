package datadir

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/vfs"
)

// The log is always opened as DATA_DIR/log. With node.log_dir, that name is a symbolic link to an
// external log: a subdirectory of node.log_dir with a random name. The link is the only record of
// which log belongs to the node, so an empty, unmounted or reused node.log_dir never passes for it.
const (
	logName = "log"
	// spareName is a log that is not in use: one that is being copied, replaced or deleted.
	spareName = ".log.spare"
	// externalPrefix begins the name of an external log.
	externalPrefix = "phxsql-log-"
	// holderName is the file in an external log that names its data directory.
	holderName = "data-dir"
)

// LogDir returns the path of the log within a data directory.
func LogDir(dir string) string { return filepath.Join(dir, logName) }

// HasLog reports whether a node has run in a data directory, even if its log is unavailable.
func HasLog(dir string) bool {
	_, err := os.Lstat(LogDir(dir))
	return err == nil
}

// CheckLog returns an error if a data directory links to a log that is unavailable, or that belongs
// to the data directory from which this one was copied.
func CheckLog(dir string) error {
	link := LogDir(dir)
	target, err := os.Readlink(link)
	if err != nil {
		return nil //nolint:nilerr // the log is missing or an ordinary directory
	}
	external := externalLog(link)
	if _, err := os.Stat(link); err != nil || (external != "" && !has(external, holderName)) {
		return hint.Add(fmt.Errorf("open the log of %s: %s is missing, incomplete or inaccessible", dir, target),
			"mount the log's disk there; if the log is lost for good, delete the link "+link+" and replace this node")
	}
	if other := otherHolder(dir, external); other != "" {
		return hint.Add(fmt.Errorf("open the log of %s: %s belongs to %s", dir, target, other),
			"a copied data directory needs its own log: replace the link "+link+" with a copy of that directory")
	}
	return nil
}

// PlaceLog ensures that the log of a stopped node is in logDir, or in the data directory if logDir
// is empty. If the log is elsewhere, it calls moving and moves the log. After a crash or an error,
// the node has either the old log or a complete copy.
func PlaceLog(dir, logDir string, moving func()) error {
	if err := CheckLog(dir); err != nil {
		return err
	}
	external := externalLog(LogDir(dir))
	placed := external == "" && logDir == ""
	if external != "" && sameFile(filepath.Dir(external), logDir) {
		placed = true
		if err := recordHolder(dir, external); err != nil { // the data directory may have been moved
			return fmt.Errorf("record the log's data directory: %w", err)
		}
	}
	err := dropSpare(dir)
	switch {
	case err != nil || placed:
	case HasLog(dir):
		moving()
		err = moveLog(dir, logDir)
	default:
		if err = makeSpare(dir, logDir); err == nil {
			err = renameSynced(dir, spareName, logName, 0)
		}
	}
	if err != nil {
		return hint.Add(fmt.Errorf("put the log where node.log_dir says: %w", err),
			"no entry was lost; correct this, or restore the former value of node.log_dir")
	}
	return nil
}

// moveLog copies the log to the spare, and exchanges the two atomically.
func moveLog(dir, logDir string) error {
	lock, err := vfs.OS{}.Lock(filepath.Join(LogDir(dir), logLockName))
	if err != nil {
		return err
	}
	defer lock.Close() //nolint:errcheck // nothing was written
	err = makeSpare(dir, logDir)
	if err == nil {
		err = copyLog(LogDir(dir), filepath.Join(dir, spareName))
	}
	if err != nil {
		return errors.Join(err, dropSpare(dir))
	}
	// After an error, it is unknown which of the two survives a crash, so both stay.
	if err := renameSynced(dir, spareName, logName, renameExchange); err != nil {
		return err
	}
	return dropSpare(dir)
}

// makeSpare creates an empty spare in logDir, or in the data directory if logDir is empty. The link
// comes first, so that a crash leaves nothing in logDir that dropSpare would not find.
func makeSpare(dir, logDir string) error {
	spare := filepath.Join(dir, spareName)
	if logDir == "" {
		return os.Mkdir(spare, 0o700)
	}
	external, err := filepath.Abs(filepath.Join(logDir, externalPrefix+rand.Text()[:12]))
	if err != nil {
		return err
	}
	if err := os.Symlink(external, spare); err != nil {
		return err
	}
	if err := errors.Join(Sync(dir), os.Mkdir(external, 0o700)); err != nil {
		return err
	}
	return errors.Join(recordHolder(dir, external), Sync(logDir))
}

func copyLog(from, to string) error {
	entries, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if e.Name() == holderName || !isContent(e) {
			continue
		}
		if err := copyFile(filepath.Join(from, e.Name()), filepath.Join(to, e.Name())); err != nil {
			return err
		}
	}
	return Sync(to)
}

func copyFile(from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close() //nolint:errcheck // opened for reading
	out, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Sync(), out.Close())
}

// RemoveLog deletes the log of a data directory, including an external one.
func RemoveLog(dir string) error {
	if err := dropSpare(dir); err != nil || !HasLog(dir) {
		return err
	}
	if err := renameSynced(dir, logName, spareName, 0); err != nil {
		return err
	}
	return dropSpare(dir)
}

// dropSpare deletes the spare, but not an external log that another data directory uses.
func dropSpare(dir string) error {
	if !has(dir, spareName) {
		return nil
	}
	if err := Sync(dir); err != nil { // the rename that made it the spare must be durable first
		return err
	}
	spare := filepath.Join(dir, spareName)
	if external := externalLog(spare); external != "" && otherHolder(dir, external) == "" {
		if err := os.RemoveAll(external); err != nil {
			return err
		}
	}
	return os.RemoveAll(spare)
}

// externalLog returns the external log that a link leads to. It returns "" for anything else, such
// as an operator's own link.
func externalLog(link string) string {
	target, err := os.Readlink(link)
	if err != nil || !filepath.IsAbs(target) || !strings.HasPrefix(filepath.Base(target), externalPrefix) {
		return ""
	}
	return filepath.Clean(target)
}

func recordHolder(dir, external string) error {
	dir, err := filepath.Abs(dir)
	if err != nil || holder(external) == dir {
		return err
	}
	return WriteFile(filepath.Join(external, holderName), []byte(dir))
}

func holder(external string) string {
	dir, _ := os.ReadFile(filepath.Join(external, holderName))
	return string(dir)
}

// otherHolder returns the data directory other than dir that still uses an external log, or "".
func otherHolder(dir, external string) string {
	if external == "" {
		return ""
	}
	other := holder(external)
	if other == "" || sameFile(other, dir) || !sameFile(LogDir(other), external) {
		return ""
	}
	return other
}

func sameFile(a, b string) bool {
	var infos [2]fs.FileInfo
	infos[0], _ = os.Stat(a)
	infos[1], _ = os.Stat(b)
	return os.SameFile(infos[0], infos[1])
}

// renameSynced renames an entry of a directory durably, with the flags of renameat2(2).
func renameSynced(dir, from, to string, flags uint) error {
	from, to = filepath.Join(dir, from), filepath.Join(dir, to)
	if err := renameWithFlags(from, to, flags); err != nil {
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: err}
	}
	return Sync(dir)
}
