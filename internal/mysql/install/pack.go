package install

import (
	"archive/tar"
	"cmp"
	"compress/gzip"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
)

// TreeOf returns the root of the downloaded installation with a base directory, or "" if the
// installation is not a download.
func TreeOf(basedir string) string {
	for _, root := range []string{basedir, filepath.Dir(basedir)} {
		if _, err := readManifest(root); err == nil {
			return root
		}
	}
	return ""
}

// Pack writes a downloaded installation as a tarball for FetchTarball. It reads nothing outside
// the installation's root.
func Pack(w io.Writer, root string) error {
	compressed, _ := gzip.NewWriterLevel(w, gzip.BestSpeed) // the level is valid
	archive := tar.NewWriter(compressed)
	err := walkTree(root, func(dir *os.Root, name string, d fs.DirEntry) error { return packFile(archive, dir, name, d) })
	if err := cmp.Or(err, archive.Close(), compressed.Close()); err != nil {
		return fmt.Errorf("pack MySQL: %w", err)
	}
	return nil
}

// packFile adds a file without its owner and time, so that an installation always has the same tarball.
func packFile(archive *tar.Writer, dir *os.Root, name string, d fs.DirEntry) error {
	info, err := d.Info()
	if err != nil {
		return err
	}
	h := &tar.Header{Name: path.Join("mysql", name), Mode: 0o644}
	if info.Mode()&0o100 != 0 {
		h.Mode = 0o755
	}
	switch d.Type() {
	case fs.ModeDir:
		h.Typeflag = tar.TypeDir
		return archive.WriteHeader(h)
	case fs.ModeSymlink:
		h.Typeflag = tar.TypeSymlink
		if h.Linkname, err = dir.Readlink(name); err != nil {
			return err
		}
		return archive.WriteHeader(h)
	}
	f, err := dir.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	h.Size = info.Size()
	if err := archive.WriteHeader(h); err != nil {
		return err
	}
	_, err = io.Copy(archive, f)
	return err
}
