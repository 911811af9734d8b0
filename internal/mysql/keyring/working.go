package keyring

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/phxsql/phxsql/vfs"
)

const (
	memoryDir     = "/dev/shm"
	workingPrefix = "phxsql-keyring-"
	// announcedSuffix names the file to which mysqld writes the new content before it rewrites the keyring.
	announcedSuffix = ".backup"
	// ownerName is the symbolic link, in the directory of a working copy, to the file that names that directory.
	ownerName = "owner"
	// spareBytes must be free in addition to the two further versions of the keyring that exist during a change.
	spareBytes = 32 << 10
)

// read returns the keys of a keyring that may be in use. The file can be incomplete only if mysqld has outlived
// the guard, and has then announced the content.
func read(path string) (Keys, error) {
	keys, err := ReadFile(path)
	if errors.Is(err, ErrMalformed) {
		if announced, failed := ReadFile(path + announcedSuffix); failed == nil {
			return announced, nil
		}
	}
	return keys, err
}

// workingCopy is the keyring file that mysqld uses, in a private directory. mysqld needs new keys at many starts, and would
// fail or hang with the volume of that file.
type workingCopy struct {
	location string   // the file that names dir, for the next process
	parents  []string // where dir can be created, in the order of preference
	dir      string   // empty if there is no copy
	lock     *os.File // of dir; a copy of the server's directory names the same one
}

func (w *workingCopy) path() string { return filepath.Join(w.dir, "keyring") }

// adopt takes over the copy of a process that was killed. Its mysqld may have written a key after the guard had ended.
func (w *workingCopy) adopt() {
	dir, err := os.ReadFile(w.location)
	if err == nil && strings.HasPrefix(filepath.Base(string(dir)), workingPrefix) {
		_ = w.take(string(dir)) // it does not survive a restart of the machine
	}
}

func checkOwn(dir string) error {
	info, err := os.Lstat(dir)
	if err != nil {
		return err
	}
	if st, ok := info.Sys().(*syscall.Stat_t); !ok || !info.IsDir() || int(st.Uid) != os.Geteuid() {
		return fmt.Errorf("%s is not a directory of this user", dir)
	}
	return nil
}

// take locks a directory, unless another user has created it.
func (w *workingCopy) take(dir string) error {
	if err := checkOwn(dir); err != nil {
		return err
	}
	lock, err := lockDir(dir)
	if err != nil {
		return err
	}
	w.dir, w.lock = dir, lock
	return nil
}

// keys returns the content of the copy, or nil if there is no complete one.
func (w *workingCopy) keys() Keys {
	if w.dir == "" || checkOwn(w.dir) != nil {
		return nil
	}
	keys, _ := read(w.path())
	return keys
}

// create replaces the copy of a stopped server. It prefers a place with room for changes, but most starts need none.
func (w *workingCopy) create(text []byte) (failure error) {
	w.remove()
	for _, needsRoom := range []bool{true, false} {
		failure = nil
		for _, parent := range w.parents {
			err := w.createIn(parent, text)
			if err == nil && (!needsRoom || checkRoom(w.path()) == nil) {
				return nil
			}
			w.remove()
			failure = errors.Join(failure, err)
		}
	}
	return failure
}

func (w *workingCopy) createIn(parent string, text []byte) error {
	removeAbandoned(parent)
	dir, err := os.MkdirTemp(parent, workingPrefix)
	if err != nil {
		return err
	}
	if err := w.take(dir); err != nil {
		return errors.Join(err, os.Remove(dir))
	}
	if err := os.WriteFile(w.location, []byte(dir), 0o600); err != nil {
		return err
	}
	w.linkOwner()
	return os.WriteFile(w.path(), text, 0o600)
}

func (w *workingCopy) linkOwner() {
	if location, err := filepath.Abs(w.location); err == nil {
		_ = os.Symlink(location, filepath.Join(w.dir, ownerName)) // only removeAbandoned needs it
	}
}

// checkRoom returns an error if mysqld could not change a working copy for lack of space.
func checkRoom(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return nil //nolint:nilerr // the guard restores a deleted copy
	}
	size, free, err := vfs.Volume(filepath.Dir(path))
	if err == nil && size > 0 && free < 2*info.Size()+spareBytes { // some file systems report no size
		return fmt.Errorf("the volume of mysqld's working copy %s is full", path)
	}
	return nil
}

// removeAbandoned removes this user's copies that no process will adopt, such as that of a killed test restore.
func removeAbandoned(parent string) {
	entries, _ := os.ReadDir(parent) // the creation of the new copy reports an unusable parent
	for _, e := range entries {
		dir := filepath.Join(parent, e.Name())
		var other workingCopy
		if strings.HasPrefix(e.Name(), workingPrefix) && checkOwn(dir) == nil && abandoned(dir) && other.take(dir) == nil {
			other.remove()
		}
	}
}

// abandoned reports whether the server's directory is gone, or names another copy.
func abandoned(dir string) bool {
	location, err := os.Readlink(filepath.Join(dir, ownerName))
	if err != nil { // another process may be creating the copy
		return false
	}
	named, err := os.ReadFile(location)
	return errors.Is(err, fs.ErrNotExist) || (err == nil && string(named) != dir)
}

// restoreDir creates the directory again if a cleanup of temporary files has deleted it. Another user may have been faster.
func (w *workingCopy) restoreDir() error {
	if os.Mkdir(w.dir, 0o700) != nil {
		return checkOwn(w.dir)
	}
	w.unlock()
	if err := w.take(w.dir); err != nil {
		return err
	}
	w.linkOwner()
	return nil
}

// replace puts a new file in the place of a running server's copy, and returns a lease on it, which leaves no gap.
func (w *workingCopy) replace(text []byte) (lease, error) {
	if err := w.restoreDir(); err != nil {
		return lease{}, err
	}
	next := w.path() + ".next"
	_ = os.WriteFile(next, text, 0o600) // a running server does not read the file, so an empty one suffices if the volume is full
	held, err := takeLease(next)
	if err != nil {
		return lease{}, err
	}
	if err := os.Rename(next, w.path()); err != nil {
		held.release()
		return lease{}, err
	}
	return held, nil
}

func (w *workingCopy) remove() {
	if w.dir != "" && checkOwn(w.dir) == nil {
		_ = os.RemoveAll(w.dir) // nothing reads what remains
	}
	w.unlock()
	w.dir = ""
}

func (w *workingCopy) unlock() {
	if w.lock != nil {
		unlockDir(w.lock)
	}
	w.lock = nil
}
