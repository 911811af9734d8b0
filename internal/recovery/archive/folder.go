package archive

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// folder is a Store in a directory, such as a network file system that all nodes have mounted.
type folder struct {
	root  string
	inUse func() bool              // see Options.InUse
	now   func() (time.Time, bool) // see Options.Now
}

const (
	// folderPage is the number of names that a listing sorts at a time. It reads the directory once for each page.
	folderPage = 1 << 16
	// tempPrefix is the name prefix of files that are being written.
	tempPrefix = ".unfinished-"
	// tempFileMaxAge is the age after which a temporary file is treated as left over from a crash.
	tempFileMaxAge = 24 * time.Hour
)

// ErrNotMounted means that a directory has no backups, although backups have been written to it.
var ErrNotMounted = errors.New("it is not mounted, or its backups were deleted")

// hiddenFromService lists the directories that the node's systemd unit replaces with empty ones.
var hiddenFromService = []string{"/tmp", "/var/tmp", "/home", "/root", "/run/user"}

// missingHint returns the remedy for a target directory that cannot be opened.
func missingHint(dir string) string {
	const create = "create or mount the directory on every node; it must be writable by the user that runs phxsql"
	for _, hidden := range hiddenFromService {
		if strings.HasPrefix(dir+"/", hidden+"/") {
			return create + "; the systemd service does not see the machine's " + hidden + ", so use a directory such as /mnt/backup"
		}
	}
	return create
}

// check verifies that the root directory exists. It never creates the root directory: if the
// network file system is not mounted, backups would then be written to the local disk.
func (f folder) check() error {
	st, err := os.Stat(f.root)
	if err == nil && !st.IsDir() {
		err = errors.New("it is not a directory")
	}
	if err != nil {
		return hint.Add(fmt.Errorf("open target %s: %w", f.root, err), missingHint(f.root))
	}
	if f.inUse == nil || !f.inUse() {
		return nil
	}
	clusters := filepath.Join(f.root, clustersFolder)
	if _, err := os.Stat(clusters); err != nil {
		return hint.Add(fmt.Errorf("open target %s: %w: %w", f.root, ErrNotMounted, err),
			"mount it on every node; to start again in an empty target, create the directory "+clusters)
	}
	return nil
}

func (f folder) Put(ctx context.Context, name string, data []byte) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := f.check(); err != nil {
		return err
	}
	path := filepath.Join(f.root, filepath.FromSlash(name))
	if err := f.makeFolder(filepath.Dir(path)); err != nil {
		return err
	}
	tmp := filepath.Join(filepath.Dir(path), tempPrefix+rand.Text())
	err := writeSynced(tmp, data)
	if err == nil {
		err = ctx.Err() // fail a canceled write, because completing it now could overwrite a later write
	}
	if err == nil {
		err = os.Rename(tmp, path)
	}
	if err != nil {
		_ = os.Remove(tmp) // ignore the error: a later List removes leftover temporary files
		return withHint(fmt.Errorf("write %s: %w", path, err))
	}
	return syncFolder(filepath.Dir(path))
}

// withHint adds a hint for the operator to out-of-space and permission errors.
func withHint(err error) error {
	switch {
	case errors.Is(err, unix.ENOSPC), errors.Is(err, unix.EDQUOT):
		return hint.Add(err, fullHint)
	case errors.Is(err, fs.ErrPermission), errors.Is(err, unix.EROFS):
		return hint.Add(err, "it must be writable on every node by the user that runs phxsql")
	}
	return err
}

// makeFolder durably creates a directory and its parents.
func (f folder) makeFolder(dir string) error {
	if _, err := os.Stat(dir); err == nil || dir == f.root {
		return nil
	}
	if err := f.makeFolder(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o750); err != nil && !errors.Is(err, fs.ErrExist) {
		return withHint(fmt.Errorf("create directory: %w", err))
	}
	return syncFolder(filepath.Dir(dir))
}

func writeSynced(path string, data []byte) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o640)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Sync(), f.Close())
}

func syncFolder(dir string) error {
	if err := datadir.Sync(dir); err != nil {
		return fmt.Errorf("sync directory %s: %w", dir, err)
	}
	return nil
}

func (f folder) Get(ctx context.Context, name string) ([]byte, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if err := f.check(); err != nil {
		return nil, err
	}
	path := filepath.Join(f.root, filepath.FromSlash(name))
	st, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read %s: %w", path, ErrNotFound)
	}
	if err == nil && st.Size() > MaxObject {
		err = errTooLarge
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		err = ErrNotFound
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	return b, nil
}

// errTooLarge means that an object exceeds MaxObject, and so cannot belong to an archive.
var errTooLarge = fmt.Errorf("it is larger than any object of an archive: %w", ErrDamaged)

func (f folder) List(ctx context.Context, folder, after string) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		if err := f.check(); err != nil {
			yield(Object{}, err)
			return
		}
		dir := filepath.Join(f.root, filepath.FromSlash(folder))
		for name, err := range f.sortedNames(dir, after, folderPage) {
			var st fs.FileInfo
			if err = cmp.Or(err, ctx.Err()); err == nil {
				st, err = os.Lstat(filepath.Join(dir, name))
			}
			switch {
			case errors.Is(err, fs.ErrNotExist): // there is no such folder, or the file was deleted during the listing
			case err != nil:
				yield(Object{}, fmt.Errorf("list %s: %w", dir, err))
				return
			case !yield(Object{Name: name, Size: st.Size(), Time: st.ModTime()}, nil):
				return
			}
		}
	}
}

// sortedNames yields the names of a directory's objects that sort after a string, in pages of the given size.
func (f folder) sortedNames(dir, after string, size int) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		for last := after; ; {
			page, err := f.firstNames(dir, last, size)
			if err != nil {
				yield("", err)
				return
			}
			for _, last = range page {
				if !yield(last, nil) {
					return
				}
			}
			if len(page) < size {
				return
			}
		}
	}
}

// firstNames returns one page for sortedNames. It also removes the temporary files that a crash has left.
func (f folder) firstNames(dir, after string, size int) (names []string, err error) {
	d, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	defer d.Close()
	limit := "" // if set, the page ends at or before this name
	for {
		entries, err := d.ReadDir(1024)
		if errors.Is(err, io.EOF) {
			slices.Sort(names)
			return names[:min(size, len(names))], nil
		}
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			switch name := e.Name(); {
			case !e.Type().IsRegular():
			case strings.HasPrefix(name, tempPrefix):
				if st, err := e.Info(); err == nil && f.isLeftOver(st) {
					_ = os.Remove(filepath.Join(dir, name)) // if the removal fails, the next listing tries again
				}
			case name > after && (limit == "" || name < limit):
				names = append(names, name)
			}
		}
		if len(names) > size+size/2 {
			slices.Sort(names)
			names, limit = names[:size], names[size-1]
		}
	}
}

// isLeftOver reports whether a temporary file is certainly older than tempFileMaxAge.
func (f folder) isLeftOver(file fs.FileInfo) bool {
	if f.now == nil {
		return false
	}
	now, agreed := f.now()
	return agreed && now.Sub(file.ModTime()) > tempFileMaxAge
}

func (f folder) Delete(ctx context.Context, name string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := f.check(); err != nil {
		return err
	}
	path := filepath.Join(f.root, filepath.FromSlash(name))
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("delete %s: %w", path, err)
	}
	_ = os.Remove(filepath.Dir(path)) // succeeds only if the directory is empty
	return nil
}
