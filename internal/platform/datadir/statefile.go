package datadir

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// ErrCorrupt reports a state file whose content cannot be decoded.
var ErrCorrupt = errors.New("the file is damaged")

// Load reads a JSON state file. If the file is missing, it returns the zero value and false,
// without an error. On an error, it also returns the zero value and false. The error wraps
// ErrCorrupt if the content is invalid.
func Load[T any](path string) (state T, found bool, err error) {
	return LoadWith[T](os.ReadFile, path)
}

// LoadWith is like Load, with another function to read the file.
func LoadWith[T any](read func(path string) ([]byte, error), path string) (state T, found bool, err error) {
	b, err := read(path)
	if errors.Is(err, fs.ErrNotExist) {
		return state, false, nil
	}
	if err != nil {
		return state, false, fmt.Errorf("read %s: %w", filepath.Base(path), err)
	}
	var decoded T
	if err := json.Unmarshal(b, &decoded); err != nil {
		return state, false, fmt.Errorf("read %s: %w: %w", path, ErrCorrupt, err)
	}
	return decoded, true, nil
}

// Save replaces a JSON state file atomically and durably.
func Save(path string, state any) error {
	return SaveWith(func(b []byte) []byte { return b }, path, state)
}

// SaveWith is like Save, and passes the JSON text through encode.
func SaveWith(encode func([]byte) []byte, path string, state any) error {
	b, err := json.Marshal(state)
	if err == nil {
		err = WriteFile(path, encode(append(b, '\n')))
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", filepath.Base(path), err)
	}
	return nil
}

// Remove deletes a file durably. A missing file is not an error.
func Remove(path string) error {
	err := os.Remove(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return Sync(filepath.Dir(path))
}

// RemoveTree is like os.RemoveAll, but only reads the volume if the path is missing. Even the removal of a missing
// file fails on a read-only volume, and blocks on a frozen one.
func RemoveTree(path string) error {
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return os.RemoveAll(path)
}

// WriteFile writes a file atomically and durably.
func WriteFile(path string, b []byte) error { return ReplaceFile(path, 0o640, Content(b)) }

// DefaultGroup leaves the choice of a file's group to the system.
const DefaultGroup = -1

// WriteFileWithMode is like WriteFile, but sets the file's group and mode, whatever the umask.
func WriteFileWithMode(path string, b []byte, mode fs.FileMode, group int) error {
	return ReplaceFile(path, 0o600, func(f *os.File) error {
		_, err := f.Write(b)
		return errors.Join(err, f.Chown(-1, group), f.Chmod(mode))
	})
}

// TempSuffix ends the name of the temporary file of ReplaceFile.
const TempSuffix = ".tmp"

// ReplaceFile creates a temporary file with the given mode, calls write, and renames the file durably.
func ReplaceFile(path string, mode fs.FileMode, write func(*os.File) error) error {
	err := ReplaceThrough(path+TempSuffix, path, mode, func(f *os.File) error { return errors.Join(write(f), f.Sync()) })
	if err != nil {
		return err
	}
	return Sync(filepath.Dir(path))
}

// ReplaceThrough is like ReplaceFile, but takes the path of the temporary file, and syncs nothing.
// Unless write syncs the file, a power failure can leave it incomplete.
func ReplaceThrough(temporary, path string, mode fs.FileMode, write func(*os.File) error) error {
	_ = os.Remove(temporary) // the remains of an interrupted call can have another mode
	f, err := os.OpenFile(temporary, os.O_CREATE|os.O_EXCL|os.O_WRONLY, mode)
	if err != nil {
		return err
	}
	err = cmp.Or(write(f), f.Close())
	if err == nil {
		err = os.Rename(temporary, path)
	}
	if err != nil {
		_ = os.Remove(temporary)
	}
	return err
}

// Content returns a function for ReplaceFile or ReplaceThrough that writes b.
func Content(b []byte) func(*os.File) error {
	return func(f *os.File) error {
		_, err := f.Write(b)
		return err
	}
}

// Sync makes the content of a file, or the entries of a directory, durable.
func Sync(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// SyncFileSystem calls syncfs(2) on the file system that holds a directory.
func SyncFileSystem(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return fmt.Errorf("sync %s: %w", dir, err)
	}
	defer d.Close() //nolint:errcheck // opened for reading
	if err := syncFileSystem(d); err != nil {
		return fmt.Errorf("sync %s: %w", dir, err)
	}
	return nil
}
