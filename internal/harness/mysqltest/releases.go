package mysqltest

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/install"
)

// Series returns an installation of the pinned release of a MySQL series, such as "5.7", "8.0" or
// "8.4". Like Release, it downloads the release or skips the test if necessary. Note that MySQL 5.7
// writes a binary log only with --log-bin and --server-id.
func Series(t testing.TB, series string) install.Install {
	t.Helper()
	release := install.Pinned(series)
	if release == "" {
		t.Fatalf("no release of MySQL %q is pinned", series)
	}
	return Release(t, release)
}

// Release returns conda-forge's build of a MySQL release such as "8.4.2", for use as
// Template.Engine. The first call downloads it. The test is skipped in the short suite. It is also
// skipped if the release must be downloaded and micromamba is missing.
func Release(t testing.TB, release string) install.Install {
	t.Helper()
	testenv.NotShort(t)
	engine, err := ensureRelease(t.Context(), release)
	if errors.Is(err, install.ErrNoMicromamba) {
		t.Skipf("cannot install MySQL %s: %v", release, err)
	}
	if err != nil {
		t.Fatalf("install MySQL %s: %v", release, err)
	}
	return engine
}

// ensureRelease finds or downloads a MySQL release. It installs into phxsql/test-engines in the
// user's cache directory, so that the release does not become the default installation.
func ensureRelease(ctx context.Context, release string) (install.Install, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	cache, err := os.UserCacheDir()
	if err != nil {
		return install.Install{}, err
	}
	return install.FetchRelease(ctx, install.Options{CacheDir: filepath.Join(cache, "phxsql", "test-engines")}, release)
}
