package install

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/install/debian"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// Update downloads the latest build of the current installation's series from the origin of that
// installation: Debian's current or pinned packages, including the libraries, or conda-forge's pinned release. If
// MySQL came from any other source, Update fails. The current installation is never removed. The result
// isNew reports whether a newer build was available.
func Update(ctx context.Context, o Options) (in Install, isNew bool, err error) {
	old, err := Find(ctx, o)
	isFirst := errors.Is(err, ErrNotFound)
	if isFirst { // the pinned build may need an update too
		old, err = Ensure(ctx, o)
	}
	if err != nil {
		return old, false, err
	}
	if in, err = update(ctx, o, old); err != nil {
		return old, false, err
	}
	return in, isFirst || in.Server != old.Server, nil
}

// UpdateDownload is like EnsureDownload, but also updates the download. If the update fails, it
// returns that download together with the error.
func UpdateDownload(ctx context.Context, o Options) (Install, error) {
	old, err := EnsureDownload(ctx, o)
	if err != nil {
		return old, err
	}
	in, err := update(ctx, o, old)
	if err != nil {
		return old, err
	}
	return in, nil
}

func update(ctx context.Context, o Options, old Install) (Install, error) {
	o.Series = old.Version.Series()
	cache, err := o.cacheDir()
	if err != nil {
		return old, err
	}
	root := TreeOf(old.Basedir)
	switch {
	case filepath.Dir(root) != cache:
		return old, hint.Add(fmt.Errorf("update %s: it was not installed by 'phxsql engine fetch'", old),
			"update it with the tool that installed it, such as the system's package manager, then run 'phxsql engine upgrade'")
	case originOf(root) == OriginTarball:
		return old, hint.Add(fmt.Errorf("update %s: it was installed from a vendor's tarball", old), "install a newer one with --tarball FILE")
	case originOf(root) == OriginDebian:
		return updateDebian(ctx, o, cache, old)
	case CompareReleases(Pinned(o.Series), old.Version.Release()) > 0:
		return FetchRelease(ctx, o, Pinned(o.Series))
	}
	o.progress("note: the download from %s is fixed at MySQL %s; install later patch releases with --tarball FILE", condaChannel, Pinned(o.Series))
	return old, nil
}

func updateDebian(ctx context.Context, o Options, cache string, old Install) (Install, error) {
	unlock, err := lock(ctx, o, filepath.Join(cache, engineTree.Name+".lock"))
	if err != nil {
		return old, err
	}
	defer unlock()
	installed, _ := readManifest(old.Root) // TreeOf has read it
	tree := o.engineFrom(func(ctx context.Context, s packageSources) (debian.List, error) { return s.fetchUpdate(ctx, installed) })
	root, err := tree.build(ctx, o, cache, func(root string) error {
		_, err := o.open(ctx, root)
		return err
	})
	if errors.Is(err, errUpToDate) {
		return old, nil
	}
	if err != nil {
		return old, fmt.Errorf("fetch engine: %w", err)
	}
	return o.open(ctx, root)
}

// updates reports whether any package differs from the installed ones, unless MySQL itself is older.
func (m manifest) updates(installed manifest) bool {
	return CompareReleases(m.release(), installed.release()) >= 0 && !slices.Equal(m.Packages, installed.Packages)
}

// CompareReleases compares names in natural order, so that engine-9.7.4-2 precedes engine-9.7.4-10.
func CompareReleases(a, b string) int {
	for a != "" && b != "" {
		na, nb := digits(a), digits(b)
		if na == 0 || nb == 0 {
			if a[0] != b[0] {
				return int(a[0]) - int(b[0])
			}
			a, b = a[1:], b[1:]
			continue
		}
		x, y := strings.TrimLeft(a[:na], "0"), strings.TrimLeft(b[:nb], "0")
		if len(x) != len(y) {
			return len(x) - len(y)
		}
		if c := strings.Compare(x, y); c != 0 {
			return c
		}
		a, b = a[na:], b[nb:]
	}
	return len(a) - len(b)
}

// digits returns the number of leading digits in s.
func digits(s string) int { return len(s) - len(strings.TrimLeft(s, "0123456789")) }
