package install

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/platform/hint"
)

// Update downloads the latest build of the current installation's series from the origin of that
// installation: Debian's current packages, including the libraries, or conda-forge's pinned release. If
// MySQL came from any other source, Update fails. The current installation is never removed. The result
// isNew reports whether a newer build was available.
func Update(ctx context.Context, o Options) (in Install, isNew bool, err error) {
	old, err := Find(ctx, o)
	if err != nil {
		in, err = Ensure(ctx, o)
		return in, err == nil, err
	}
	if in, err = update(ctx, o, old); err != nil {
		return old, false, err
	}
	return in, in.Server != old.Server, nil
}

// UpdateDownload is like EnsureDownload, but also updates an earlier download. If the update fails, it
// returns that download together with the error.
func UpdateDownload(ctx context.Context, o Options) (Install, error) {
	old, err := FindDownload(ctx, o)
	if err != nil {
		return EnsureDownload(ctx, o)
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
	if thisSystem()["ID"] != "debian" {
		return old, hint.Add(fmt.Errorf("update %s: it was made from Debian's packages, and this system has no Debian mirror", old),
			"on a Debian machine, run 'phxsql engine fetch --update' and 'phxsql engine pack FILE'; then use --tarball FILE")
	}
	unlock, err := lock(ctx, o, filepath.Join(cache, engineTree.Name+".lock"))
	if err != nil {
		return old, err
	}
	defer unlock()
	offered, err := currentOffer(ctx, o, cache)
	if err = cmp.Or(err, o.checkOffer(offered)); err != nil {
		return old, fmt.Errorf("look for a newer engine: %w", err)
	}
	if installed, _ := readManifest(old.Root); !offered.updates(installed) {
		return old, nil
	}
	root, err := engineTree.build(ctx, o, cache, func(root string) error {
		_, err := o.open(ctx, root)
		return err
	})
	if err != nil {
		return old, fmt.Errorf("fetch engine: %w", err)
	}
	return o.open(ctx, root)
}

// updates reports whether any package differs from the installed ones, unless MySQL itself is older.
func (m manifest) updates(installed manifest) bool {
	return CompareReleases(m.release(), installed.release()) >= 0 && !slices.Equal(m.Packages, installed.Packages)
}

// currentOffer asks the mirror which packages a download would have.
func currentOffer(ctx context.Context, o Options, cache string) (manifest, error) {
	work := filepath.Join(cache, ".tmp-update")
	if err := os.RemoveAll(work); err != nil {
		return manifest{}, fmt.Errorf("remove an unfinished update check: %w", err)
	}
	defer os.RemoveAll(work) //nolint:errcheck // the next check removes any leftovers
	a, err := newApt(ctx, o, work)
	if err != nil {
		return manifest{}, err
	}
	uris, err := a.output(ctx, append([]string{"--print-uris", "install"}, engineTree.Packages...)...)
	if err != nil {
		return manifest{}, err
	}
	return parseOffer(uris)
}

// parseOffer reads the lines of the form 'URI' NAME_VERSION_ARCH.deb SIZE HASH.
func parseOffer(uris string) (manifest, error) {
	debs := slices.DeleteFunc(strings.Fields(uris), func(field string) bool { return !strings.HasSuffix(field, ".deb") })
	m := engineTree.manifest(debs)
	if m.release() == "" {
		return m, fmt.Errorf("read the mirror's package list: it does not contain %s", engineTree.Packages[0])
	}
	return m, nil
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
