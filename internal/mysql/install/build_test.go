package install

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// treeWith writes files into a directory named mysql.
func treeWith(t *testing.T, files map[string]string) string {
	t.Helper()
	root := filepath.Join(t.TempDir(), "mysql")
	for name, text := range files {
		path := filepath.Join(root, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o755)); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

func packed(t *testing.T, root string) Tarball {
	t.Helper()
	var b bytes.Buffer
	if err := Pack(&b, root); err != nil {
		t.Fatal(err)
	}
	return Tarball{Reader: &b}
}

// copiedManifest is what release 1.1.0 wrote on the hosts that it deployed.
const copiedManifest = `{"name": "engine", "version": "8.4.2-ffffffffffff", "suite": "tarball", "packages": ["sha256:ffff"]}`

func TestBuildSurvivesCopyingAndLastInstalledIsUsed(t *testing.T) {
	o := cacheWith(t)
	installed := map[string]Install{}
	for _, library := range []string{"a", "b", "c", "a", "c", "c", "b"} {
		root := treeWith(t, map[string]string{
			"bin/mysqld": versionScript("8.4.2"), "lib/libssl.so.3": library, "conda-meta/history": "", manifestName: copiedManifest,
		})
		if err := os.Symlink("libssl.so.3", filepath.Join(root, "lib/libssl.so")); err != nil {
			t.Fatal(err)
		}
		want, _ := BuildOf(root)
		contents, invalid := InspectTarball(t.Context(), packed(t, root))
		in, err := FetchTarball(t.Context(), o, packed(t, root))
		got, _ := BuildOf(in.Basedir)
		if err != nil || invalid != nil || got != want || contents.Build != want || want.Origin != OriginConda {
			t.Fatalf("%v was packed as %v (%v) and installed as %v (%v)", want, contents.Build, invalid, got, err)
		}
		used, _, err := Update(t.Context(), o)
		if text, _ := os.ReadFile(filepath.Join(used.Basedir, "lib/libssl.so")); string(text) != library || err != nil {
			t.Errorf("library %s was installed, but %s is used: %v", library, text, err)
		}
		if before, ok := installed[library]; ok && before != in {
			t.Errorf("%v was replaced", before)
		}
		installed[library] = in
	}
}

func TestOlderBuildSupersedesNothing(t *testing.T) {
	old := Build{"9.7.4", OriginDebian, "a", time.Unix(2, 0)}
	for b, want := range map[Build]bool{
		{"9.7.10", OriginTarball, "b", time.Time{}}:    true,
		{"9.7.4", OriginDebian, "b", time.Unix(3, 0)}:  true,
		{"9.7.4", OriginDebian, "a", time.Unix(3, 0)}:  false,
		{"9.7.4", OriginDebian, "b", time.Unix(1, 0)}:  false,
		{"9.7.3", OriginDebian, "b", time.Unix(3, 0)}:  false,
		{"26.7.0", OriginDebian, "b", time.Unix(3, 0)}: false,
	} {
		if b.Supersedes(old) != want {
			t.Errorf("%v of %v: want %v", b, b.Fetched, want)
		}
	}
}

func TestLaterPatchReleasePrecedesSystemServer(t *testing.T) {
	t.Setenv("PATH", fakeServer(t, "mysqld  Ver 8.4.8 for Linux")+"/bin:"+os.Getenv("PATH"))
	for download, want := range map[string]string{"8.4.11": "8.4.11", "8.4.2": "8.4.8", "9.7.4": "8.4.8"} {
		o := cacheWith(t, download)
		o.PrivateOnly = false
		if in, err := Find(t.Context(), o); in.Version.Release() != want {
			t.Errorf("with %s: %v, %v", download, in, err)
		}
	}
}

func TestDefaultSeriesIgnoresOtherDownloads(t *testing.T) {
	if in, err := EnsureDownload(t.Context(), cacheWith(t, "8.4.2", "9.7.4", "26.7.0")); in.Version.Series() != DefaultSeries {
		t.Errorf("%v, %v", in, err)
	}
}

func TestUnusableTarballsAreRefused(t *testing.T) {
	outer := archiveOf(t, "mysql-8.4.11.tar.xz", "x")
	refusals := map[string]string{"<html>Log in</html>": "not a complete tar archive", string(outer): "further archives"}
	good := tarballOf(t, "8.4.11")
	for n := range good {
		refusals[string(good[:n])] = "unpack tarball"
	}
	for file, want := range refusals {
		if _, err := InspectTarball(t.Context(), Tarball{Reader: strings.NewReader(file)}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%.20q of %d bytes: %v", file, len(file), err)
		}
	}
}

func TestTarballNamesWhatItNeeds(t *testing.T) {
	server := "\x7fELF" + strings.Repeat("\x00", 14) + "\xb7\x00libaio.so.1\x00libnuma.so.1\x00"
	c, err := InspectTarball(t.Context(), packed(t, treeWith(t, map[string]string{"bin/mysqld": server, "lib/libnuma.so.1": ""})))
	if got := fmt.Sprint(c.Arch, c.Libraries); err != nil || got != "arm64[libaio.so.1]" {
		t.Errorf("%s, %v", got, err)
	}
	for _, c := range []Contents{{Arch: "other"}, {Libraries: []string{"libmissing.so.1"}}} {
		if c.CheckHost(t.Context()) == nil {
			t.Errorf("%#v is accepted", c)
		}
	}
}
