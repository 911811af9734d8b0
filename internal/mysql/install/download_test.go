package install

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

func versionScript(release string) string {
	return "#!/bin/sh\necho 'mysqld  Ver " + release + " for Linux'\n"
}

// tarballOf returns a fake vendor tarball whose mysqld only prints its version.
func tarballOf(t *testing.T, release string) []byte {
	t.Helper()
	return archiveOf(t, "mysql-"+release+"-linux/bin/mysqld", versionScript(release))
}

// archiveOf returns a compressed archive with one executable file.
func archiveOf(t *testing.T, name, script string) []byte {
	t.Helper()
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	w := tar.NewWriter(z)
	err := w.WriteHeader(&tar.Header{Name: name, Mode: 0o755, Size: int64(len(script))})
	_, failed := io.WriteString(w, script)
	if err := errors.Join(err, failed, w.Close(), z.Close()); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// cacheWith returns search options with which Find sees only the given releases.
func cacheWith(t *testing.T, releases ...string) Options {
	t.Helper()
	t.Setenv(EnvBasedir, "")
	t.Setenv(EnvSnapshot, "off")
	o := Options{CacheDir: t.TempDir(), PrivateOnly: true}
	for _, release := range releases {
		if _, err := FetchTarball(t.Context(), o, Tarball{Reader: bytes.NewReader(tarballOf(t, release))}); err != nil {
			t.Fatal(err)
		}
	}
	return o
}

func TestTarballIsVerifiedBeforeItIsKept(t *testing.T) {
	files := map[string][]byte{"/good": tarballOf(t, "8.4.6"), "/old": tarballOf(t, "8.0.40"), "/text": []byte("not a tarball")}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Encoding", "gzip") // as object stores often say of a .tar.gz file
		if files[r.URL.Path] == nil {
			w.WriteHeader(http.StatusNotFound)
		}
		_, _ = w.Write(files[r.URL.Path])
	}))
	defer server.Close()
	sum := func(path string) string { return fmt.Sprintf("%x", sha256.Sum256(files[path])) }
	for _, c := range []struct{ path, sum, series, refusal string }{
		{"/good", sum("/good"), "8.4", ""},
		{"/good", "", "", "no checksum"},
		{"/good", sum("/old"), "", "its SHA-256 checksum is"},
		{"/good", sum("/good"), "9.7", "not of series 9.7"},
		{"/old", sum("/old"), "", "too old"},
		{"/text", sum("/text"), "", "unpack tarball"},
		{"/missing", sum("/good"), "", "404"},
	} {
		o := cacheWith(t)
		o.Series = c.series
		from, err := OpenTarball(t.Context(), server.URL+c.path, c.sum)
		if err == nil {
			_, err = FetchTarball(t.Context(), o, Tarball{from, c.sum})
			_ = from.Close()
		}
		o.Series = ""
		_, missing := Find(t.Context(), o)
		if (err == nil) != (c.refusal == "") || !strings.Contains(fmt.Sprint(err), c.refusal) || (missing == nil) != (err == nil) {
			t.Errorf("%+v: %v; afterward: %v", c, err, missing)
		}
	}
}

func TestRepeatedFetchKeepsExistingInstallation(t *testing.T) {
	o := cacheWith(t, "8.4.6")
	before, _ := Find(t.Context(), o)
	after, err := FetchTarball(t.Context(), o, Tarball{Reader: bytes.NewReader(tarballOf(t, "8.4.6"))})
	if err != nil || after != before {
		t.Errorf("%+v replaced %+v: %v", after, before, err)
	}
	if _, _, err := Update(t.Context(), o); !strings.Contains(hint.Of(err), "--tarball") {
		t.Errorf("update: %v", err)
	}
}

func TestFindSelectsNewestReleaseOfRequestedSeries(t *testing.T) {
	o := cacheWith(t, "8.4.9", "8.4.10", "9.6.0", "9.7.4", "26.7.0")
	for series, want := range map[string]string{"": "26.7.0", "8.4": "8.4.10", "9.7": "9.7.4", "9.5": "0.0.0"} {
		o.Series = series
		if in, err := Find(t.Context(), o); in.Version.Release() != want {
			t.Errorf("series %q: %v, %v", series, in, err)
		}
	}
	o.Series = ""
	for from, want := range map[string]string{"8.4.9": "9.7.4", "9.6.0": "9.7.4", "9.7.1": "26.7.0", "26.7.0": "26.7.0"} {
		if in, err := FindUpgrade(t.Context(), o, from); in.Version.Release() != want {
			t.Errorf("upgrade from %s: %v, %v", from, in, err)
		}
	}
}

func TestReplacingMysqldWithAnotherSeriesIsDetected(t *testing.T) {
	in, err := Find(t.Context(), cacheWith(t, "9.6.0"))
	if err != nil {
		t.Fatal(err)
	}
	for release, same := range map[string]bool{"9.6.1": true, "9.7.4": false, "8.4.2": false} {
		next := in.Server + ".new"
		if err := errors.Join(os.WriteFile(next, []byte(versionScript(release)), 0o755), os.Rename(next, in.Server)); err != nil {
			t.Fatal(err)
		}
		if err := in.CheckUnchanged(t.Context()); (err == nil) != same {
			t.Errorf("replaced by %s: %v", release, err)
		}
	}
}

func TestCondaPackagesArePinned(t *testing.T) {
	pin := regexp.MustCompile(`^https://\S+/conda-forge/\S+#sha256:[0-9a-f]{64}$`)
	for _, series := range []string{"5.7", "8.0", "8.4", "9.5", "9.6"} {
		args, err := condaPackages("https://mirror.example/conda-forge", Pinned(series), "amd64", t.TempDir())
		if err != nil || args[0] != "--file" {
			t.Fatalf("%s: %v, %v", series, args, err)
		}
		lock, _ := os.ReadFile(args[1])
		if lines := strings.Fields(string(lock)); len(lines) < 2 || slices.ContainsFunc(lines[1:], func(l string) bool { return !pin.MatchString(l) }) {
			t.Errorf("%s has a package without a checksum:\n%s", series, lock)
		}
	}
	if args, _ := condaPackages("", "8.4.2", "arm64", t.TempDir()); !slices.Contains(args, "mysql-server=8.4.2") {
		t.Errorf("without a lock file: %v", args)
	}
}

// If no download is possible, the error lists the installation commands for this Linux
// distribution.
func TestDownloadErrorExplainsWhatToInstall(t *testing.T) {
	defer func(names []string) { micromambaNames = names }(micromambaNames)
	micromambaNames = nil
	const ubuntu, rocky = "ID=ubuntu\nID_LIKE=debian\n", "ID=\"rocky\"\nID_LIKE=\"rhel centos fedora\"\n"
	for series, want := range map[string]string{"8.4": "micromamba", "8.0": "requires 8.4"} {
		o := cacheWith(t)
		o.Series = series
		_, err := download(t.Context(), o)
		text := fmt.Sprint(err)
		if remedy := hint.Of(err); remedy != "" {
			text = remedy
		}
		if trees, _ := filepath.Glob(filepath.Join(o.CacheDir, "engine-*")); !strings.Contains(text, want) || len(trees) > 0 {
			t.Errorf("series %q: %s; left %v", series, text, trees)
		}
	}
	for release, want := range map[string]string{ubuntu: "sudo apt-get install", rocky: "sudo dnf install", "": "sha256sum -c"} {
		if text := parseSystem(release).micromambaHint("amd64", TarballHint); !strings.Contains(text, want) {
			t.Errorf("%q: %s", release, text)
		}
	}
}

func TestEnforcedAppArmorProfileIsDetected(t *testing.T) {
	for _, c := range []struct{ child, parent, want string }{
		{"/usr/sbin/mysqld (enforce)\n", "unconfined\n", "/usr/sbin/mysqld"},
		{"/usr/sbin/mysqld (complain)\n", "unconfined\n", ""},
		{"docker-default (enforce)\n", "docker-default (enforce)\n", ""},
		{"unconfined_u:unconfined_r:unconfined_t:s0\x00", "", ""},
		{"", "", ""},
	} {
		if got := confinement(c.child, c.parent); got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

func TestPerconaTelemetryIsDisabled(t *testing.T) {
	for flavor, want := range map[string]bool{"Percona Server": true, "MySQL": false} {
		args := Install{Server: "mysqld", Version: Version{Flavor: flavor}}.Command(t.Context(), "mysqld").Args
		if slices.Contains(args, "--loose-percona-telemetry-disable=1") != want {
			t.Errorf("%s: %v", flavor, args)
		}
	}
}

// The installation must still work after it is moved from the temporary directory to its final
// path. Requesting the same release again must download nothing.
func TestMySQLInstalledFromCondaWorks(t *testing.T) {
	testenv.OnlyLong(t)
	o := cacheWith(t)
	o.Series = "8.4"
	in, err := Ensure(t.Context(), o)
	if errors.Is(err, ErrNoMicromamba) {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	out, err := in.Command(t.Context(), "mysqld", "--no-defaults", "--verbose", "--help").Output()
	if want := regexp.MustCompile(`plugin-dir +` + regexp.QuoteMeta(in.Basedir) + "/"); err != nil || !want.Match(out) {
		t.Errorf("the plugin directory is not in %s: %v", in.Basedir, err)
	}
	if again, isNew, err := Update(t.Context(), o); again != in || isNew || err != nil {
		t.Errorf("update: %v, %v, %v", again, isNew, err)
	}
}

func TestUnusableCacheIsRefusedBeforeTheDownload(t *testing.T) {
	o := Options{CacheDir: filepath.Join(t.TempDir(), "a:b")}
	if _, err := FetchTarball(t.Context(), o, Tarball{Reader: bytes.NewReader(nil)}); !strings.Contains(fmt.Sprint(err), "colon") {
		t.Error(err)
	}
}
