package install

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/platform/hint"
)

func TestCompareReleasesUsesNaturalOrder(t *testing.T) {
	list := []string{"engine-8.4.10-1", "engine-9.7.4-2", "engine-9.7.4-2+deb14u1", "engine-9.7.4-10", "engine-9.7.10-1", "engine-10.1.0-1"}
	for i, a := range list {
		for j, b := range list {
			if got := CompareReleases(a, b); got < 0 != (i < j) || got > 0 != (i > j) {
				t.Errorf("%s to %s is %d", a, b, got)
			}
		}
	}
}

// Update does not replace a MySQL installation that it did not download. The error explains how to
// update that installation.
func TestUpdateRejectsSystemInstalledMySQL(t *testing.T) {
	server := fakeServer(t, "/usr/sbin/mysqld  Ver 8.4.6 for Linux on x86_64 (MySQL Community Server - GPL)")
	cache := t.TempDir()
	in, isNew, err := Update(t.Context(), Options{Basedir: server, CacheDir: cache})
	if err == nil || isNew || in.Version.Release() != "8.4.6" || !strings.Contains(hint.Of(err), "package manager") {
		t.Errorf("%v, new %v, %v", in, isNew, err)
	}
	if _, err := os.Stat(filepath.Join(cache, "engine.lock")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the cache was modified: %v", err)
	}
}
