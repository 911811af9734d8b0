package telemetry

import (
	"fmt"
	"os"
	"sync"
)

// The limits of a File: with the older ones it takes five times fileSize at most.
const (
	fileSize = 16 << 20
	oldFiles = 4
)

// File is a file of lines that is put aside when it is large: as PATH.1, and so on up to the
// oldest one, which goes. It is safe for concurrent use.
type File struct {
	path  string
	limit int64

	mu   sync.Mutex
	f    *os.File
	size int64
}

// OpenFile goes on with the file at path, or makes it. Only its owner can read it.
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

// Write appends whole lines.
func (f *File) Write(b []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.size > 0 && f.size+int64(len(b)) > f.limit {
		if err := f.turn(); err != nil {
			return 0, err
		}
	}
	n, err := f.f.Write(b)
	f.size += int64(n)
	return n, err
}

// turn puts the file aside and begins a new one.
func (f *File) turn() error {
	for i := oldFiles; i > 0; i-- {
		from := f.path
		if i > 1 {
			from = fmt.Sprintf("%s.%d", f.path, i-1)
		}
		if err := os.Rename(from, fmt.Sprintf("%s.%d", f.path, i)); err != nil && !os.IsNotExist(err) {
			return fmt.Errorf("put %s aside: %w", from, err)
		}
	}
	old := f.f
	if err := f.open(); err != nil {
		return err // the old one goes on
	}
	return old.Close()
}

// Close ends it.
func (f *File) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.f.Close()
}
