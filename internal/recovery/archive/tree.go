package archive

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// WriteTree writes the contents of dir as a tar stream. The directory must not change meanwhile.
// WriteTree passes each open file to the callback, and reads from the reader that the callback
// returns.
func WriteTree(w io.Writer, dir string, read func(io.Reader) io.Reader) error {
	t := tar.NewWriter(w)
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || path == dir || (!d.IsDir() && !d.Type().IsRegular()) {
			return err
		}
		name, err := filepath.Rel(dir, path)
		if err != nil {
			return err
		}
		st, err := d.Info()
		if err != nil {
			return err
		}
		h := &tar.Header{Name: filepath.ToSlash(name), Mode: int64(st.Mode().Perm()), Typeflag: tar.TypeDir, Format: tar.FormatPAX}
		if d.IsDir() {
			h.Name += "/"
			return t.WriteHeader(h)
		}
		h.Typeflag, h.Size = tar.TypeReg, st.Size()
		if err := t.WriteHeader(h); err != nil {
			return err
		}
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		_, err = io.Copy(t, read(f))
		return errors.Join(err, f.Close())
	})
	if err != nil {
		return fmt.Errorf("pack %s: %w", dir, err)
	}
	return t.Close()
}

// ReadTree creates the directory dir, which must not exist yet, and extracts a tar stream into it.
// Paths in the stream cannot escape dir. When ReadTree returns nil, it has read the stream to its
// end and all files are durable.
func ReadTree(ctx context.Context, r io.Reader, dir string) error {
	if err := os.Mkdir(dir, 0o750); err != nil {
		return fmt.Errorf("unpack data: %w", err)
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return fmt.Errorf("unpack data: %w", err)
	}
	defer root.Close() //nolint:errcheck // used only to resolve paths
	t := tar.NewReader(r)
	for {
		h, err := t.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err == nil {
			err = ctx.Err()
		}
		if err == nil {
			err = unpack(root, h, t)
		}
		if err != nil {
			return fmt.Errorf("unpack data: %w", err)
		}
	}
	if _, err := io.Copy(io.Discard, r); err != nil { // read the rest of the stream, because the checksum is verified only at its end
		return fmt.Errorf("unpack data: %w", err)
	}
	return syncFolders(dir)
}

func unpack(root *os.Root, h *tar.Header, r io.Reader) error {
	mode := fs.FileMode(h.Mode) & 0o770
	switch h.Typeflag {
	case tar.TypeDir:
		return root.Mkdir(filepath.Clean(h.Name), mode|0o700)
	case tar.TypeReg:
		f, err := root.OpenFile(h.Name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, mode|0o600)
		if err != nil {
			return err
		}
		_, err = io.Copy(f, r)
		return errors.Join(err, f.Sync(), f.Close())
	}
	return fmt.Errorf("%s is neither a file nor a directory: %w", h.Name, ErrDamaged)
}

// syncFolders makes all directory entries under dir durable.
func syncFolders(dir string) error {
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.IsDir() {
			return err
		}
		return syncFolder(path)
	})
	if err != nil {
		return err
	}
	return syncFolder(filepath.Dir(dir))
}
