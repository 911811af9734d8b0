// Package unpack extracts tar archives and Debian packages without external programs.
//
// Nothing is written outside the target directory: an entry is refused if its path leaves the directory,
// also by way of a link. Owners, times and special permissions are not restored.
package unpack

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
)

const (
	// MaxFiles limits the entries of an archive. One with MySQL's test suite has about 30,000.
	MaxFiles = 1 << 20
	// maxSize limits the total size of an archive's files.
	maxSize = 64 << 30
)

// Target is a directory to unpack into. It receives the contents of an archive's top-level directory,
// which is "." in a Debian package.
type Target struct {
	Root *os.Root
	// Keep selects entries by their paths in Root. If it is nil, all entries are unpacked.
	Keep func(name string) bool
}

// Tar unpacks a tar archive in any format that Decompress reads.
func (t Target) Tar(ctx context.Context, r io.Reader) error {
	plain, err := Decompress(ctx, r)
	if err != nil {
		return err
	}
	defer plain.Close()
	archive := tar.NewReader(plain)
	remaining := int64(maxSize)
	for range MaxFiles {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			_, err = io.Copy(io.Discard, plain) // reaches the compressor's checksum
			return err
		}
		if err != nil {
			return err
		}
		remaining -= h.Size
		if remaining < 0 {
			return fmt.Errorf("its files are larger than %d GiB", maxSize>>30)
		}
		if err := t.extract(h, archive); err != nil {
			return fmt.Errorf("extract %q: %w", h.Name, err)
		}
	}
	return fmt.Errorf("it has more than %d files", MaxFiles)
}

// belowTop removes the first component of an entry's path.
func belowTop(name string) string {
	_, rest, _ := strings.Cut(name, "/")
	return path.Clean(rest)
}

func (t Target) extract(h *tar.Header, contents io.Reader) error {
	name := belowTop(h.Name)
	switch {
	case h.Typeflag == tar.TypeXGlobalHeader:
		return nil
	case !filepath.IsLocal(h.Name):
		return errors.New("the path leaves the directory")
	case name == ".", t.Keep != nil && !t.Keep(name):
		return nil
	case h.Typeflag == tar.TypeDir:
		return t.Root.MkdirAll(name, 0o755)
	}
	if err := t.Root.MkdirAll(path.Dir(name), 0o755); err != nil {
		return err
	}
	if err := t.Root.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	switch h.Typeflag {
	case tar.TypeSymlink:
		return t.Root.Symlink(h.Linkname, name)
	case tar.TypeLink:
		return t.Root.Link(belowTop(h.Linkname), name)
	case tar.TypeReg, tar.TypeGNUSparse:
		return t.writeFile(name, h.FileInfo().Mode()&0o755, contents)
	}
	return errors.New("it is not a regular file, a directory or a link")
}

func (t Target) writeFile(name string, mode fs.FileMode, contents io.Reader) error {
	f, err := t.Root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, contents)
	return errors.Join(err, f.Close())
}
