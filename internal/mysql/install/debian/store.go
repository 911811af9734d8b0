package debian

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/platform/display"
)

// progressInterval is the least time between two reports of a download's progress.
const progressInterval = 5 * time.Second

// Store is a directory of complete and partial package files. Any source resumes what another has begun.
// The caller creates the directory, and excludes other processes from it.
type Store struct {
	Dir    string
	Printf func(format string, args ...any) // receives lines of progress
}

// File returns the path of a package's file.
func (s Store) File(p Package) string { return filepath.Join(s.Dir, p.ID()+".deb") }

func (s Store) size(p Package) int64 {
	info, err := os.Stat(s.File(p))
	if err != nil {
		return 0
	}
	return info.Size()
}

// verify reports whether a file is complete and correct. It removes one that is complete but wrong.
func (s Store) verify(p Package) bool {
	if s.size(p) < p.Size {
		return false
	}
	if sum, err := checksum(s.File(p)); err == nil && sum == p.SHA256 {
		return true
	}
	_ = os.Remove(s.File(p)) // the next write reports an unusable directory
	return false
}

func checksum(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	hash := sha256.New()
	_, err = io.Copy(hash, f)
	return hex.EncodeToString(hash.Sum(nil)), err
}

// Missing returns the packages that have no file with the correct checksum.
func (s Store) Missing(packages []Package) []Package {
	return slices.DeleteFunc(slices.Clone(packages), s.verify)
}

// begin announces a download. The result reports the progress, and may be called at any rate.
func (s Store) begin(packages []Package, source string) (progress func()) {
	remaining := func() string {
		var n int64
		for _, p := range packages {
			n += p.Size - s.size(p)
		}
		return display.Size(n)
	}
	s.Printf("downloading %s (%s) from %s", display.Count(len(packages), "package"), remaining(), source)
	last := time.Now()
	return func() {
		if time.Since(last) >= progressInterval {
			last = time.Now()
			s.Printf("  %s left", remaining())
		}
	}
}

// receive writes a package's file from an offset to its end.
func (s Store) receive(p Package, offset int64, r io.Reader, written func()) error {
	flags := os.O_WRONLY | os.O_CREATE | os.O_APPEND
	if offset == 0 {
		flags |= os.O_TRUNC
	}
	f, err := os.OpenFile(s.File(p), flags, 0o644)
	if err != nil {
		return StoreError{err}
	}
	_, err = io.CopyN(storeWriter{f, written}, r, p.Size-offset)
	if failed := f.Close(); failed != nil {
		return StoreError{failed}
	}
	return err
}

// StoreError is a failure to write to a Store, such as a full disk. Another source would not help.
type StoreError struct{ Err error }

func (e StoreError) Error() string { return fmt.Sprintf("save package: %v", e.Err) }

func (e StoreError) Unwrap() error { return e.Err }

// storeWriter tells errors of the disk from those of the network, and reports each write.
type storeWriter struct {
	file    *os.File
	written func()
}

func (w storeWriter) Write(p []byte) (int, error) {
	n, err := w.file.Write(p)
	if err != nil {
		return n, StoreError{err}
	}
	w.written()
	return n, nil
}
