package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/mysql/install/debian"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// Tree describes how to download one installation into the cache directory, where it is called a
// "private tree". It gives the installation's name, the packages to download, and the files to
// remove. The version of the first package becomes the version of the installation.
type Tree struct {
	Name     string
	Packages []string
	Drop     []string        // shell patterns of the paths to remove, relative to the root
	keepBin  map[string]bool // programs of usr/bin to keep; nil keeps all
	// SkipDeps omits the dependencies of the packages. The installation then lacks its own C
	// library and dynamic loader.
	SkipDeps bool
	// Only selects the files to unpack by their paths. If it is nil, all files are unpacked.
	Only func(name string) bool
	// fill, if set, is called instead of downloading Packages with apt.
	fill func(ctx context.Context, w workspace) (manifest, error)
}

// workspace holds the directories of one download.
type workspace struct {
	dir   string       // for temporary files
	root  string       // for the tree
	store debian.Store // is kept after a failure, so that the next download resumes
}

// errOtherTree is returned if a downloaded installation is intact, but does not have the wanted
// contents.
var errOtherTree = errors.New("the tree has other contents")

var engineTree = Tree{
	Name:     "engine",
	Packages: debian.MySQL,
	Drop: []string{
		"usr/share/man", "usr/share/locale", "usr/share/lintian", "usr/share/gdb",
		"usr/share/perl*", "usr/share/gcc", "usr/lib/*/perl*", "etc/perl",
		"usr/lib/mysql/plugin/*test*.so", "usr/lib/mysql/plugin/*example*.so", "usr/lib/mysql/plugin/debug",
	},
	keepBin: map[string]bool{
		"mysql": true, "mysqldump": true, "mysqladmin": true, "mysqlbinlog": true,
		"mysqlimport": true, "mysqlcheck": true, "mysqlshow": true,
	},
}

// lockPoll is the interval between attempts to take the download lock while another process holds
// it.
const lockPoll = 200 * time.Millisecond

// FetchDebian returns the MySQL installation made from Debian's packages, and downloads it if
// necessary.
func FetchDebian(ctx context.Context, o Options) (Install, error) {
	o.Series = cmp.Or(o.Series, DefaultSeries)
	tree := o.engineFrom(func(ctx context.Context, s packageSources) (debian.List, error) { return s.fetch(ctx) })
	var in Install
	_, err := FetchTree(ctx, o, tree, func(root string) (err error) {
		if in, err = o.open(ctx, root); err == nil && !in.Private() {
			return errOtherTree
		}
		return err
	})
	return in, err
}

// FetchTree returns the root directory of an installation in the cache directory (a private tree),
// and downloads the installation if it does not exist. The callback check verifies a download
// twice: in its temporary directory, and again at its final path. If several processes call
// FetchTree concurrently, one downloads and the others wait.
func FetchTree(ctx context.Context, o Options, t Tree, check func(root string) error) (string, error) {
	cache, err := o.cacheDir()
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(cache, 0o755); err != nil {
		return "", hint.Add(fmt.Errorf("create the cache directory: %w", err), otherCacheHint)
	}
	unlock, err := lock(ctx, o, filepath.Join(cache, t.Name+".lock"))
	if err != nil {
		return "", err
	}
	defer unlock()
	roots, err := findTrees(cache, t.Name)
	if err != nil {
		return "", err
	}
	for _, root := range roots {
		if check(root) == nil {
			return root, nil
		}
	}
	root, err := t.build(ctx, o, cache, check)
	if err != nil {
		return "", fmt.Errorf("fetch %s: %w", t.Name, err)
	}
	o.progress("ready in %s", root)
	return root, check(root)
}

// build downloads and unpacks an installation in a temporary directory, and then renames it to its
// final path in the cache directory. The caller holds the file lock NAME.lock, where NAME is
// t.Name.
func (t Tree) build(ctx context.Context, o Options, cache string, check func(root string) error) (string, error) {
	w := workspace{dir: filepath.Join(cache, ".tmp-"+t.Name)}
	w.root = filepath.Join(w.dir, "root")
	w.store = debian.Store{Dir: filepath.Join(cache, ".packages-"+t.Name), Printf: o.progress}
	if err := os.RemoveAll(w.dir); err != nil { // remove the remains of an interrupted fetch
		return "", fmt.Errorf("remove an unfinished fetch: %w", err)
	}
	defer os.RemoveAll(w.dir)    //nolint:errcheck // the next fetch removes any leftovers
	defer os.Remove(w.store.Dir) // only if it is empty
	final, err := t.buildIn(ctx, o, w, check)
	switch {
	case errors.Is(err, unix.ENOSPC), errors.Is(err, unix.EDQUOT):
		return "", hint.Add(err, "free some space in "+cache+" (the default build needs 400 MiB), and repeat the command")
	case errors.Is(err, context.Canceled):
		return "", hint.Add(err, "repeat the command to resume")
	case err != nil:
		return "", err
	}
	return final, os.RemoveAll(w.store.Dir)
}

func (t Tree) buildIn(ctx context.Context, o Options, w workspace, check func(root string) error) (string, error) {
	cache, root := filepath.Dir(w.dir), w.root
	if err := cmp.Or(os.MkdirAll(root, 0o755), os.MkdirAll(w.store.Dir, 0o755)); err != nil {
		return "", fmt.Errorf("create a working directory: %w", err)
	}
	if err := checkCache(w.dir); err != nil && !o.isForeign() {
		return "", hint.Add(fmt.Errorf("use the directory %s: %w", cache, err), otherCacheHint)
	}
	m, err := t.populate(ctx, o, w)
	if err != nil {
		return "", err
	}
	m.Serial = m.nextSerial(cache)
	if err := m.write(root); err != nil {
		return "", err
	}
	if err := check(root); err != nil {
		return "", err
	}
	final, exists, err := m.destination(cache, root)
	if err != nil {
		return "", err
	}
	if exists && check(final) == nil {
		return final, m.write(final) // keep the existing files, because a node may be running from them
	}
	return moveIntoPlace(root, final)
}

// destination returns the final path for the new tree at root, and whether that path has the same files
// already. A tree with other files is never replaced.
func (m manifest) destination(cache, root string) (final string, exists bool, err error) {
	others, err := findTrees(cache, m.Name)
	others = slices.DeleteFunc(others, func(other string) bool {
		found, _ := readManifest(other)
		return found.release() != m.release()
	})
	// A conda environment contains its final path, and is downloaded only if that path has no usable one.
	if err != nil || len(others) == 0 || m.Suite == condaChannel {
		return m.root(cache), false, err
	}
	digest, err := digestOf(root)
	if err != nil {
		return "", false, err
	}
	for _, other := range others {
		if found, _ := digestOf(other); found == digest {
			return other, true, nil
		}
	}
	if slices.Contains(others, m.root(cache)) {
		return fmt.Sprintf("%s+%d", m.root(cache), m.Serial), false, nil
	}
	return m.root(cache), false, nil
}

const otherCacheHint = "choose another directory; XDG_CACHE_HOME moves the user's cache"

// checkCache returns an error if MySQL could not run from a directory, so that no download is wasted.
func checkCache(dir string) error {
	if strings.ContainsAny(dir, ":;") {
		return errors.New("the dynamic loader cannot use a path with a colon or a semicolon")
	}
	probe := filepath.Join(dir, "probe")
	if os.WriteFile(probe, nil, 0o700) == nil && unix.Access(probe, unix.X_OK) != nil {
		return errors.New("its file system does not allow running programs (noexec)")
	}
	return nil
}

// moveIntoPlace moves a completely downloaded installation to its final path, replacing any broken
// installation there.
func moveIntoPlace(root, final string) (string, error) {
	// The files must be durable before the rename that marks the installation as complete.
	if err := datadir.SyncFileSystem(root); err != nil {
		return "", err
	}
	if err := os.RemoveAll(final); err != nil {
		return "", fmt.Errorf("remove a broken tree: %w", err)
	}
	if err := os.Rename(root, final); err != nil {
		return "", fmt.Errorf("move the tree into place: %w", err)
	}
	return final, nil
}

// lock takes an exclusive lock on the file at path, and waits while another process holds it. The
// kernel releases the lock when the process exits.
func lock(ctx context.Context, o Options, path string) (unlock func(), err error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	for reported := false; ; {
		err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if err == nil {
			return func() { _ = f.Close() }, nil
		}
		if !errors.Is(err, unix.EWOULDBLOCK) {
			_ = f.Close()
			return nil, fmt.Errorf("lock %s: %w", path, err)
		}
		if !reported {
			o.progress("another process is fetching: waiting for it")
			reported = true
		}
		if retry.Sleep(ctx, lockPoll) != nil {
			_ = f.Close()
			return nil, fmt.Errorf("lock %s: %w", path, ctx.Err())
		}
	}
}
