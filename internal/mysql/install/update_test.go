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

func TestAnyChangedPackageIsAnUpdate(t *testing.T) {
	offer := func(mysql, ssl string) manifest {
		m, err := parseOffer("Reading package lists...\n'https://mirror.example/a_1_amd64.deb' mysql-server-core_1%3a" + mysql + "_amd64.deb 20 SHA256:ab\n" +
			"'https://mirror.example/b_1_amd64.deb' libssl3_" + ssl + "_amd64.deb 20 SHA256:ab\n")
		if err != nil || m.Version != mysql || len(m.Packages) != 2 {
			t.Fatalf("%+v, %v", m, err)
		}
		return m
	}
	for versions, want := range map[[2]string]bool{
		{"9.7.4-2", "3.6.5"}: false, {"9.7.4-2", "3.6.6"}: true, {"9.7.5-1", "3.6.5"}: true, {"9.7.3-1", "3.6.6"}: false,
	} {
		if offer(versions[0], versions[1]).updates(offer("9.7.4-2", "3.6.5")) != want {
			t.Errorf("%v: want %v", versions, want)
		}
	}
	if err := (Options{Series: "9.7"}).checkOffer(offer("26.7.0-1", "3.6.5")); !strings.Contains(hint.Of(err), "engine pack") {
		t.Errorf("another series: %v", err)
	}
	if m, err := parseOffer("E: nothing"); err == nil {
		t.Errorf("%+v is read from an error", m)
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
