package identity

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/phxsql/phxsql/internal/platform/datadir"
)

// ReservedFile is a preallocated file for a cluster secret that a joining node has yet to receive.
// Reserving the file first verifies that the directory is writable and has free space, so that a
// write failure does not waste the single-use join token.
type ReservedFile struct {
	path string
	file *os.File
}

// ReserveFile reserves space for a secret at path, which must not exist.
func ReserveFile(path string) (*ReservedFile, error) {
	if HasSecret(path) {
		return nil, fmt.Errorf("create secret file: %s already exists", path)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o750); err != nil {
		return nil, fmt.Errorf("create directory of secret file: %w", err)
	}
	f, err := os.OpenFile(path+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, fmt.Errorf("create secret file: %w", err)
	}
	p := &ReservedFile{path, f}
	if _, err := f.Write(make([]byte, maxSecret)); err != nil {
		p.Close()
		return nil, fmt.Errorf("create secret file: %w", err)
	}
	if err := f.Sync(); err != nil {
		p.Close()
		return nil, fmt.Errorf("create secret file: %w", err)
	}
	return p, nil
}

// Store writes the secret with mode 0600, and syncs the file and its directory.
func (p *ReservedFile) Store(text string) error {
	if _, err := NewSecret([]byte(text)); err != nil {
		return err
	}
	_, err := p.file.WriteAt([]byte(text), 0)
	if err == nil {
		err = errors.Join(p.file.Truncate(int64(len(text))), p.file.Chmod(0o600), p.file.Sync())
	}
	if err == nil {
		err = os.Link(p.file.Name(), p.path) // unlike a rename, a link never overwrites
	}
	if err == nil {
		err = datadir.Sync(filepath.Dir(p.path))
	}
	if err != nil {
		return fmt.Errorf("write secret file %s: %w", p.path, err)
	}
	return nil
}

// Close removes the temporary file.
func (p *ReservedFile) Close() {
	_ = p.file.Close()
	_ = os.Remove(p.file.Name()) // ignore the error: the next ReserveFile overwrites a leftover file
}
