package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"runtime"

	"github.com/phxsql/phxsql/internal/platform/hint"
)

// DefaultSeries is the MySQL series that is downloaded if none is specified.
const DefaultSeries = "9.7"

// TarballHint is the Options.Alternative of the commands that have --tarball.
const TarballHint = "use --tarball FILE, with a file that 'phxsql engine pack' has written on a machine with this MySQL, " +
	"or with a \"Linux - Generic\" tarball from https://dev.mysql.com/downloads/mysql/"

func (o Options) alternative() string {
	return cmp.Or(o.Alternative, "set "+EnvBasedir+" to the directory of a MySQL installation, such as an extracted file from 'phxsql engine pack'")
}

func (o Options) arch() string { return cmp.Or(o.Arch, runtime.GOARCH) }

// isForeign reports whether the installation is for machines whose programs this one cannot run.
func (o Options) isForeign() bool {
	return o.Arch != "" && (o.Arch != runtime.GOARCH || runtime.GOOS != "linux")
}

// inspectForeign is like inspect for a tree of Debian's packages, but runs nothing.
func inspectForeign(root string) (Install, error) {
	m, err := readManifest(root)
	if err != nil {
		return Install{}, err
	}
	in := Install{Root: root, Basedir: filepath.Join(root, "usr"), Server: filepath.Join(root, "usr/sbin/mysqld")}
	if !isProgram(in.Server) {
		return Install{}, fmt.Errorf("open engine %s: mysqld was not found", root)
	}
	in.Version, err = parseVersion("Ver " + m.release())
	return in, err
}

// FindDownload returns the preferred installation of o.Series, or else of DefaultSeries, among those
// that were downloaded. Only these can be copied to other machines.
func FindDownload(ctx context.Context, o Options) (Install, error) {
	o.Series = cmp.Or(o.Series, DefaultSeries)
	for _, root := range o.downloads() {
		if in, err := o.open(ctx, root); err == nil {
			return in, nil
		}
	}
	return Install{}, fmt.Errorf("find a download of MySQL %s: %w", o.Series, ErrNotFound)
}

// downloads lists the trees of o.Series in order of preference. A later download reports an unusable
// cache directory.
func (o Options) downloads() (roots []string) {
	cache, err := o.cacheDir()
	if err != nil {
		return nil
	}
	all, _ := findTrees(cache, engineTree.Name)
	for _, root := range all {
		if m, _ := readManifest(root); Series(m.release()) == o.Series {
			roots = append(roots, root)
		}
	}
	return roots
}

// EnsureDownload is like FindDownload, but downloads the series if necessary.
func EnsureDownload(ctx context.Context, o Options) (Install, error) {
	o.Series = cmp.Or(o.Series, DefaultSeries)
	if in, err := FindDownload(ctx, o); err == nil {
		return in, nil
	}
	return download(ctx, o)
}

// download fetches a series from conda-forge if it is pinned there, and otherwise from Debian.
func download(ctx context.Context, o Options) (Install, error) {
	release := Pinned(o.Series)
	switch {
	case NewerSeries(fmt.Sprintf("%d.%d", minMajor, minMinor), o.Series):
		return Install{}, fmt.Errorf("fetch MySQL %s: a node requires %d.%d or later", o.Series, minMajor, minMinor)
	case runtime.GOOS != "linux" && !o.isForeign():
		return Install{}, hint.Add(errors.New("fetch MySQL: the downloads run only on Linux"), o.alternative())
	case release == "":
		return FetchDebian(ctx, o)
	case o.isForeign():
		return Install{}, hint.Add(fmt.Errorf("fetch MySQL %s: this series can be downloaded only on Linux for %s", o.Series, o.Arch), o.alternative())
	}
	if _, err := findMicromamba(); err != nil {
		return Install{}, hint.Add(err, thisSystem().micromambaHint(runtime.GOARCH, o.alternative()))
	}
	return FetchRelease(ctx, o, release)
}
