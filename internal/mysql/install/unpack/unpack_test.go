package unpack

import (
	"archive/tar"
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func newTarget(t *testing.T) Target {
	t.Helper()
	root, err := os.OpenRoot(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = root.Close() })
	return Target{Root: root}
}

// The samples are from dpkg-deb and GNU tar. Their bin/c is a symbolic link to a hard link of a setuid file.
func TestEachCompressionIsRead(t *testing.T) {
	for _, name := range []string{"xz.deb", "zstd.deb", "gzip.deb", "bzip2.tar.bz2"} {
		sample, err := os.ReadFile(filepath.Join("testdata", name))
		target := newTarget(t)
		unpack := target.Tar
		if strings.HasSuffix(name, ".deb") {
			unpack = target.Deb
		}
		if err := errors.Join(err, unpack(t.Context(), bytes.NewReader(sample))); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		text, _ := target.Root.ReadFile("bin/c")
		if info, err := target.Root.Stat("bin/c"); err != nil || string(text) != "hello\n" || info.Mode()&^0o055 != 0o700 {
			t.Errorf("%s: %q, %v, %v", name, text, info, err)
		}
		for _, cut := range []int{2, 20, 100} {
			if unpack(t.Context(), bytes.NewReader(sample[:len(sample)-cut])) == nil {
				t.Errorf("%s is accepted without its last %d bytes", name, cut)
			}
		}
	}
}

func TestNoEntryLeavesTheTree(t *testing.T) {
	outside := t.TempDir()
	relative := "../" + filepath.Base(outside)
	if err := os.WriteFile(outside+"/old", []byte("old"), 0o644); err != nil {
		t.Fatal(err)
	}
	link := func(name, to string) tar.Header {
		return tar.Header{Typeflag: tar.TypeSymlink, Name: name, Linkname: to}
	}
	for name, entries := range map[string][]tar.Header{
		"parent":        {{Name: "top/" + relative + "/new"}},
		"absolute":      {{Name: outside + "/new"}},
		"absolute link": {link("top/a", outside), {Name: "top/a/old"}},
		"relative link": {link("top/a", relative), {Name: "top/a/new/"}},
		"two links":     {link("top/a", "."), link("top/a/b", relative), {Name: "top/b/new"}},
		"hard link":     {{Typeflag: tar.TypeLink, Name: "top/a", Linkname: "top/" + relative + "/old"}},
		"device":        {{Typeflag: tar.TypeChar, Name: "top/a"}},
		"replaced link": {link("top/a", outside+"/old"), {Name: "top/a"}},
	} {
		var b bytes.Buffer
		w := tar.NewWriter(&b)
		for _, h := range entries {
			if err := w.WriteHeader(&h); err != nil {
				t.Fatal(err)
			}
		}
		err := newTarget(t).Tar(t.Context(), &b)
		files, _ := os.ReadDir(outside)
		text, _ := os.ReadFile(outside + "/old")
		if (err == nil) != (name == "replaced link") || len(files) != 1 || string(text) != "old" {
			t.Errorf("%s: %v; outside are %v with %q", name, err, files, text)
		}
	}
}

func FuzzDeb(f *testing.F) {
	sample, err := os.ReadFile("testdata/xz.deb")
	if err != nil {
		f.Fatal(err)
	}
	f.Add(sample)
	f.Fuzz(func(t *testing.T, data []byte) {
		_ = Target{Keep: func(string) bool { return false }}.Deb(t.Context(), bytes.NewReader(data)) // must not panic
	})
}
