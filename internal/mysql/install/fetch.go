package install

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/platform/datadir"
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
	// Only restricts unpacking to the files that match these tar patterns. If it is nil, all files
	// are unpacked.
	Only []string
	// fill, if set, is called instead of downloading Debian's packages. Its parameter root is the
	// directory for the tree, and work is a directory for temporary files.
	fill func(ctx context.Context, work, root string) (manifest, error)
}

// errOtherTree is returned if a downloaded installation is intact, but does not have the wanted
// contents.
var errOtherTree = errors.New("the tree has other contents")

var engineTree = Tree{
	Name:     "engine",
	Packages: []string{"mysql-server-core", "mysql-client-core"},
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
	var in Install
	_, err := FetchTree(ctx, o, engineTree, func(root string) (err error) {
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
		return "", fmt.Errorf("create the cache directory: %w", err)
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
// t.name.
func (t Tree) build(ctx context.Context, o Options, cache string, check func(root string) error) (string, error) {
	work := filepath.Join(cache, ".tmp-"+t.Name)
	if err := os.RemoveAll(work); err != nil { // remove the remains of an interrupted fetch
		return "", fmt.Errorf("remove an unfinished fetch: %w", err)
	}
	root := filepath.Join(work, "root")
	if err := os.MkdirAll(root, 0o755); err != nil {
		return "", fmt.Errorf("create a working directory: %w", err)
	}
	defer os.RemoveAll(work) //nolint:errcheck // the next fetch removes any leftovers
	m, err := t.populate(ctx, o, work, root)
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

func (t Tree) populate(ctx context.Context, o Options, work, root string) (manifest, error) {
	if t.fill != nil {
		return t.fill(ctx, work, root)
	}
	a, err := newApt(ctx, o, work)
	if err != nil {
		return manifest{}, err
	}
	debs, err := a.download(ctx, o, t)
	if err != nil {
		return manifest{}, err
	}
	m := t.manifest(debs)
	if err := o.checkOffer(m); err != nil {
		return m, err
	}
	m.Fetched = time.Now().UTC().Truncate(time.Second)
	o.progress("unpacking %d packages", len(debs))
	return m, t.unpack(ctx, root, debs)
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

func (t Tree) unpack(ctx context.Context, root string, debs []string) error {
	for _, deb := range debs {
		cmd := t.extract(ctx, root, deb)
		cmd.Dir = root // do not inherit the current directory, which this user may be unable to enter
		out, err := cmd.CombinedOutput()
		if err != nil {
			return fmt.Errorf("unpack %s: %w: %s", filepath.Base(deb), err, FirstLine(out))
		}
		if err := os.Remove(deb); err != nil {
			return fmt.Errorf("unpack %s: %w", filepath.Base(deb), err)
		}
	}
	return t.trim(root)
}

// extract returns the command that unpacks one package.
func (t Tree) extract(ctx context.Context, root, deb string) *exec.Cmd {
	if t.Only == nil {
		return exec.CommandContext(ctx, "dpkg-deb", "-x", deb, root)
	}
	script := `set -o pipefail; deb=$1 root=$2; shift 2; dpkg-deb --fsys-tarfile "$deb" | tar -x -C "$root" --wildcards "$@"`
	return exec.CommandContext(ctx, "bash", append([]string{"-c", script, "bash", deb, root}, t.Only...)...)
}

// trim removes the unneeded files from a downloaded installation. It keeps the packages' copyright
// files.
func (t Tree) trim(root string) error {
	var unneeded []string
	for _, pattern := range append([]string{"usr/share/doc/*/[!c]*"}, t.Drop...) {
		found, err := filepath.Glob(filepath.Join(root, pattern))
		if err != nil {
			return fmt.Errorf("trim tree: %w", err)
		}
		unneeded = append(unneeded, found...)
	}
	if t.keepBin != nil {
		programs, _ := filepath.Glob(filepath.Join(root, "usr/bin/*")) // the pattern is well-formed
		for _, p := range programs {
			if !t.keepBin[filepath.Base(p)] {
				unneeded = append(unneeded, p)
			}
		}
	}
	for _, path := range unneeded {
		if err := os.RemoveAll(path); err != nil {
			return fmt.Errorf("trim tree: %w", err)
		}
	}
	return nil
}

// manifest returns the manifest of an installation that is made from the given .deb files. It takes
// the version from the main package's file name, which is NAME_VERSION_ARCH.deb with ':' written as
// %3a.
func (t Tree) manifest(debs []string) manifest {
	m := manifest{Name: t.Name, Version: "0", Suite: suite}
	for _, deb := range debs {
		base := strings.TrimSuffix(filepath.Base(deb), ".deb")
		m.Packages = append(m.Packages, base)
		if f := strings.Split(base, "_"); len(f) == 3 && f[0] == t.Packages[0] {
			_, v, epoch := strings.Cut(f[1], "%3a")
			if !epoch {
				v = f[1]
			}
			m.Version = v
		}
	}
	slices.Sort(m.Packages)
	return m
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
