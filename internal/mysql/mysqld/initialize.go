package mysqld

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/platform/datadir"
)

// initTimeout limits the initialization of a data directory, which takes 3 s on an idle disk.
const initTimeout = 10 * time.Minute

var (
	// ErrForeignData is returned for a data directory that this package did not create.
	ErrForeignData = errors.New(
		"the data directory was not created by phxsql (hint: choose another data directory, or load a dump of the old data into the cluster)")
	// ErrInitialized is returned if the data directory already exists.
	ErrInitialized = errors.New("the data directory already exists")
	// ErrNotInitialized is returned if Initialize has not been called yet.
	ErrNotInitialized = errors.New("there is no data directory yet")
)

// marker is the content of the marker file phxsql.json, which identifies a data directory as
// created by this package.
type marker struct {
	Format  int    `json:"format"` // format version, currently 1
	Engine  string `json:"engine"` // release that created the directory
	Created string `json:"created"`
	// Unverified means that the data is new and has not been compared with a healthy member's data.
	// The data either belongs to a new member, or replaces data that was set aside or lost.
	Unverified bool `json:"unproved,omitempty"`
}

// checkData returns nil if this package created the data directory. It returns ErrNotInitialized if
// there is no data directory, and ErrForeignData if the directory has another origin.
func (c Config) checkData() error {
	data := c.path(dataName)
	m, found, err := datadir.Load[marker](filepath.Join(data, markerName))
	if errors.Is(err, datadir.ErrCorrupt) || (found && m.Format != 1) {
		return fmt.Errorf("open data directory %s: read %s: %w", data, markerName, ErrForeignData)
	}
	if found {
		return nil
	}
	entries, derr := os.ReadDir(data)
	switch {
	case errors.Is(derr, os.ErrNotExist), derr == nil && len(entries) == 0:
		return fmt.Errorf("open data directory %s: %w", data, ErrNotInitialized)
	case derr != nil:
		return fmt.Errorf("open data directory: %w", derr)
	case err != nil:
		return fmt.Errorf("open data directory: %w", err)
	}
	return fmt.Errorf("open data directory %s: %w", data, ErrForeignData)
}

// initialize creates the data directory under a temporary name and then renames it, so that an
// interrupted initialization never looks complete.
func (c Config) initialize(ctx context.Context, run func(context.Context) error, unproved bool) error {
	if err := c.makeFresh(ctx, run, unproved); err != nil {
		return err
	}
	_ = os.Remove(c.path(dataName)) // checkData has found the data directory empty or missing
	if err := os.Rename(c.path(dataNewName), c.path(dataName)); err != nil {
		return fmt.Errorf("move the data directory into place: %w", err)
	}
	return syncDirAndParent(c.Dir)
}

// makeFresh creates a new data directory next to the current one.
func (c Config) makeFresh(ctx context.Context, run func(context.Context) error, unproved bool) error {
	fresh := c.path(dataNewName)
	if err := os.RemoveAll(fresh); err != nil {
		return fmt.Errorf("remove an unfinished data directory: %w", err)
	}
	if err := os.WriteFile(c.path(initCnfName), []byte(c.initOptionFile()), 0o640); err != nil {
		return fmt.Errorf("write option file: %w", err)
	}
	if err := run(ctx); err != nil {
		return err
	}
	if err := syncTree(fresh); err != nil {
		return err
	}
	return c.writeMarker(fresh, unproved)
}

// syncTree makes dir, its directory entry and everything below it durable. On the file systems in
// reliableSyncfs, one syncfs call suffices. Other file systems, such as FUSE, may never receive the
// syncfs call, so on them syncTree also syncs each file. syncTree avoids this where possible,
// because syncing ten thousand files takes seconds, even if no file has unwritten changes.
func syncTree(dir string) error {
	if err := datadir.SyncFileSystem(dir); err != nil {
		return err
	}
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err == nil && reliableSyncfs[int64(st.Type)] { //nolint:unconvert // the type depends on the architecture
		return nil
	}
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || (!d.IsDir() && !d.Type().IsRegular()) {
			return ignoreMissing(err)
		}
		return ignoreMissing(datadir.Sync(path))
	})
	if err == nil {
		err = datadir.Sync(filepath.Dir(dir))
	}
	if err != nil {
		return fmt.Errorf("sync %s: %w", dir, err)
	}
	return nil
}

// syncDirAndParent makes the entries of dir, and its entry in its parent, durable.
func syncDirAndParent(dir string) error {
	if err := errors.Join(datadir.Sync(dir), datadir.Sync(filepath.Dir(dir))); err != nil {
		return fmt.Errorf("sync %s: %w", dir, err)
	}
	return nil
}

// hasSecret reports whether the agent's secret file exists, which shows that this package has used
// the directory before.
func (c Config) hasSecret() bool {
	_, err := os.Stat(c.path(secretName))
	return err == nil
}
