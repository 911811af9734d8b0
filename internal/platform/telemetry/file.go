package telemetry

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
)

// Limits of a File. Together with its rotated files, a File uses at most five times fileSize, unless
// SetBudget says otherwise.
const (
	fileSize = 16 << 20
	oldFiles = 4
)

// File is a log file that is rotated by size, to PATH.1, PATH.2 and so on. The oldest file is
// deleted. It is safe for concurrent use.
type File struct {
	path  string
	limit int64

	mu   sync.Mutex
	f    *os.File
	size int64
}

// OpenFile opens the file at path for appending, or creates it with mode 0600.
func OpenFile(path string) (*File, error) {
	f := &File{path: path, limit: fileSize}
	return f, f.open()
}

func (f *File) open() error {
	file, err := os.OpenFile(f.path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("open %s: %w", f.path, err)
	}
	fi, err := file.Stat()
	if err != nil {
		_ = file.Close()
		return fmt.Errorf("open %s: %w", f.path, err)
	}
	f.f, f.size = file, fi.Size()
	return nil
}

// Paths returns the names that the files of a log can have, oldest first.
func Paths(path string) (paths []string) {
	for i := oldFiles; i > 0; i-- {
		paths = append(paths, fmt.Sprintf("%s.%d", path, i))
	}
	return append(paths, path)
}

// SetBudget limits the total size of the file and its rotated files. It deletes the oldest files at once if
// they do not fit.
func (f *File) SetBudget(bytes int64) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.limit = bytes / (oldFiles + 1)
	if f.size > f.limit {
		return f.rotate()
	}
	return f.prune()
}

// prune deletes the rotated files that exceed their share of the budget. That happens only after the budget
// has been lowered.
func (f *File) prune() error {
	left := oldFiles * f.limit
	for _, path := range slices.Backward(Paths(f.path)[:oldFiles]) {
		fi, err := os.Stat(path)
		if err != nil {
			continue
		}
		if left -= fi.Size(); left >= 0 {
			continue
		}
		if err := os.Remove(path); err != nil {
			return fmt.Errorf("keep %s within its budget: %w", f.path, err)
		}
	}
	return nil
}

// Write appends whole lines.
func (f *File) Write(b []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.size > 0 && f.size+int64(len(b)) > f.limit {
		if err := f.rotate(); err != nil {
			return 0, err
		}
	}
	n, err := f.f.Write(b)
	f.size += int64(n)
	return n, err
}

// rotate renames the existing files and opens a new one. If an earlier call has renamed the files
// and then failed to open the new one, they are not renamed again.
func (f *File) rotate() error {
	_, err := os.Lstat(f.path)
	renamed := os.IsNotExist(err)
	for i := oldFiles; i > 0 && !renamed; i-- {
		from := f.path
		if i > 1 {
			from = fmt.Sprintf("%s.%d", f.path, i-1)
		}
		if err := os.Rename(from, fmt.Sprintf("%s.%d", f.path, i)); err != nil && !os.IsNotExist(err) {
			return fmt.Errorf("rotate %s: %w", from, err)
		}
	}
	old := f.f
	if err := f.open(); err != nil {
		return err // the old file stays open, and the next Write tries to rotate again
	}
	return errors.Join(old.Close(), f.prune())
}

// Close closes the file.
func (f *File) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.f.Close()
}
