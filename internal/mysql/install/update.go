package install

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/phxsql/phxsql/internal/platform/hint"
)

// Update downloads the latest MySQL release from the source that provided the current installation.
// For Debian's packages, it downloads Debian's current release. For conda-forge, it downloads the
// pinned release of the same series. If MySQL came from any other source, Update fails. The current
// installation is never removed. The result isNew reports whether a newer release was available.
func Update(ctx context.Context, o Options) (in Install, isNew bool, err error) {
	old, err := Find(ctx, o)
	if err != nil {
		in, err = Ensure(ctx, o)
		return in, err == nil, err
	}
	cache, err := o.cacheDir()
	if err != nil {
		return old, false, err
	}
	root := cmp.Or(old.Root, old.Basedir)
	switch m, _ := readManifest(root); {
	case m.Suite == tarballSuite:
		return old, false, hint.Add(fmt.Errorf("update %s: it was installed from a tarball", old),
			"install a newer one with 'phxsql engine fetch --tarball FILE'")
	case m.Suite == condaChannel:
		release := Pinned(old.Version.Series())
		if CompareReleases(release, old.Version.Release()) <= 0 {
			return old, false, nil
		}
		in, err = FetchRelease(ctx, o, release)
		return in, err == nil, err
	case filepath.Dir(root) != cache:
		return old, false, hint.Add(fmt.Errorf("update %s: it was not installed by 'phxsql engine fetch'", old),
			"update it with the tool that installed it, such as the system's package manager, then run 'phxsql engine upgrade'")
	}
	return updateDebian(ctx, o, cache, old)
}

func updateDebian(ctx context.Context, o Options, cache string, old Install) (in Install, isNew bool, err error) {
	unlock, err := lock(ctx, o, filepath.Join(cache, engineTree.Name+".lock"))
	if err != nil {
		return old, false, err
	}
	defer unlock()
	version, err := latestVersion(ctx, o, cache)
	if err != nil {
		return old, false, fmt.Errorf("look for a newer engine: %w", err)
	}
	if root := filepath.Join(cache, engineTree.Name+"-"+version); CompareReleases(filepath.Base(old.Root), filepath.Base(root)) >= 0 {
		return old, false, nil
	}
	root, err := engineTree.build(ctx, o, cache, func(root string) error {
		_, err := o.open(ctx, root)
		return err
	})
	if err != nil {
		return old, false, fmt.Errorf("fetch engine: %w", err)
	}
	in, err = o.open(ctx, root)
	return in, err == nil, err
}

// latestVersion asks the mirror for the version of its MySQL server package.
func latestVersion(ctx context.Context, o Options, cache string) (string, error) {
	work := filepath.Join(cache, ".tmp-update")
	if err := os.RemoveAll(work); err != nil {
		return "", fmt.Errorf("remove an unfinished update check: %w", err)
	}
	defer os.RemoveAll(work) //nolint:errcheck // the next check removes any leftovers
	a, err := newApt(ctx, work)
	if err != nil {
		return "", err
	}
	o.progress("reading the package list of Debian %s from this system's mirror", suite)
	if err := a.run(ctx, o, "update"); err != nil {
		return "", err
	}
	uris, err := a.output(ctx, "--print-uris", "download", engineTree.Packages[0])
	if err != nil {
		return "", err
	}
	return parseOfferedVersion(uris, engineTree.Packages[0])
}

// parseOfferedVersion reads the version from a line such as 'URI' NAME_VERSION_ARCH.deb SIZE HASH.
func parseOfferedVersion(uris, name string) (string, error) {
	for _, field := range strings.Fields(uris) {
		if f := strings.Split(strings.TrimSuffix(field, ".deb"), "_"); len(f) == 3 && f[0] == name {
			return engineTree.manifest([]string{field}).Version, nil
		}
	}
	return "", fmt.Errorf("read the mirror's package list: %q does not contain %s", FirstLine([]byte(uris)), name)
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
