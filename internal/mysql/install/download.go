package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"

	"github.com/phxsql/phxsql/internal/platform/hint"
)

const (
	// DefaultSeries is the MySQL series that is downloaded if none is specified.
	DefaultSeries = "9.7"
	// fallbackSeries is the latest LTS series of conda-forge. Ensure downloads it, with a note, on systems
	// for which DefaultSeries has no download.
	fallbackSeries = "8.4"
)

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
	return download(ctx, o, thisSystem())
}

// CheckDownload returns the error of EnsureDownload, as far as it is known without using the network.
func CheckDownload(o Options) error {
	o.Series = cmp.Or(o.Series, DefaultSeries)
	if len(o.downloads()) > 0 {
		return nil
	}
	return thisSystem().checkDownload(o.Series)
}

func (s system) checkDownload(series string) error {
	switch {
	case NewerSeries(fmt.Sprintf("%d.%d", minMajor, minMinor), series):
		return fmt.Errorf("fetch MySQL %s: a node requires %d.%d or later", series, minMajor, minMinor)
	case runtime.GOOS != "linux":
		return hint.Add(errors.New("fetch MySQL: downloads require Linux"), tarballHint)
	case Pinned(series) != "":
		if _, err := findMicromamba(); err != nil {
			return hint.Add(err, s.micromambaHint(runtime.GOARCH))
		}
	case s["ID"] != "debian":
		return hint.Add(fmt.Errorf("fetch MySQL %s: this series can be downloaded only on Debian", series),
			fmt.Sprintf("%s; for a trial, --series %s downloads the outdated %s", tarballHint, fallbackSeries, Pinned(fallbackSeries)))
	}
	return nil
}

// download fetches a series from conda-forge if it is pinned, and otherwise from Debian.
func download(ctx context.Context, o Options, s system) (Install, error) {
	if o.Series == "" && s["ID"] != "debian" {
		o.Series = fallbackSeries
		o.progress("note: using MySQL %s, because the default series %s can be downloaded only on Debian; choose with --series or --tarball",
			fallbackSeries, DefaultSeries)
	}
	o.Series = cmp.Or(o.Series, DefaultSeries)
	if err := s.checkDownload(o.Series); err != nil {
		return Install{}, err
	}
	if release := Pinned(o.Series); release != "" {
		return FetchRelease(ctx, o, release)
	}
	return FetchDebian(ctx, o)
}

// checkOffer refuses Debian's packages if they are not of the wanted series. Debian has only one.
func (o Options) checkOffer(m manifest) error {
	if o.Series == "" || m.Name != engineTree.Name || Series(m.release()) == o.Series {
		return nil
	}
	return hint.Add(fmt.Errorf("the mirror has MySQL %s, and no release of series %s", m.release(), o.Series), tarballHint)
}
