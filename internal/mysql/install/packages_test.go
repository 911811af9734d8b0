package install

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/install/debian"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// listOf returns a build with one library. The contents of each package are its ID.
func listOf(day int, mysql, ssl string) debian.List {
	l := debian.List{Date: time.Date(2020, 1, day, 0, 0, 0, 0, time.UTC)}
	for _, p := range []debian.Package{{Name: "libssl", Version: ssl}, {Name: debian.MySQL[0], Version: mysql}} {
		p.Path = "pool/" + p.ID()
		p.Size = int64(len(p.ID()))
		p.SHA256 = fmt.Sprintf("%x", sha256.Sum256([]byte(p.ID())))
		l.Packages = append(l.Packages, p)
	}
	return l
}

// fixedIndex is an apt whose mirror has one list. Without packages, it is a system without apt.
type fixedIndex debian.List

func (f fixedIndex) Resolve(context.Context, []string, bool) (debian.List, error) {
	if f.Packages == nil {
		return debian.List{}, ErrNoApt
	}
	return debian.List(f), nil
}

func (fixedIndex) Download(_ context.Context, s debian.Store, packages []debian.Package) (err error) {
	for _, p := range packages {
		err = errors.Join(err, os.WriteFile(s.File(p), []byte(p.ID()), 0o644))
	}
	return err
}

func mirrorWith(t *testing.T, l debian.List) *debian.Mirror {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !slices.ContainsFunc(l.Packages, func(p debian.Package) bool { return "/"+p.Path == r.URL.Path }) {
			w.WriteHeader(http.StatusNotFound)
		}
		_, _ = io.WriteString(w, path.Base(r.URL.Path))
	}))
	t.Cleanup(server.Close)
	m, err := debian.NewMirror(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

var (
	oldBuild    = listOf(1, "9.7.4-2", "1")
	pinnedBuild = listOf(2, "9.7.4-2", "2")
	newLibrary  = listOf(3, "9.7.4-2", "3")
	newPatch    = listOf(4, "1:9.7.5-1", "2")
	newSeries   = listOf(5, "26.7.0-1", "2")
)

func sourcesWith(t *testing.T, mirror, apt, snapshot debian.List) packageSources {
	t.Helper()
	return packageSources{
		o:        Options{Series: "9.7"},
		store:    debian.Store{Dir: t.TempDir(), Printf: t.Logf},
		pinned:   pinnedBuild,
		mirror:   mirrorWith(t, mirror),
		apt:      fixedIndex(apt),
		snapshot: mirrorWith(t, snapshot),
	}
}

func TestChangedMirrorStillYieldsBuildOfSeries(t *testing.T) {
	for name, c := range map[string]struct{ mirror, apt, snapshot, want debian.List }{
		"mirror before apt":   {mirror: pinnedBuild, apt: newPatch, want: pinnedBuild},
		"apt":                 {apt: pinnedBuild, want: pinnedBuild},
		"snapshot":            {snapshot: pinnedBuild, want: pinnedBuild},
		"mirror and apt":      {mirror: newLibrary, apt: newPatch, want: pinnedBuild},
		"mirror and snapshot": {mirror: newLibrary, snapshot: newPatch, want: pinnedBuild},
		"later patch":         {apt: newPatch, want: newPatch},
		"later series":        {apt: newSeries, snapshot: pinnedBuild, want: pinnedBuild},
	} {
		s := sourcesWith(t, c.mirror, c.apt, c.snapshot)
		noted := false
		s.o.Progress = func(line string) { noted = strings.HasPrefix(line, "note:") }
		got, err := s.fetch(t.Context())
		if err != nil || !slices.Equal(got.Packages, c.want.Packages) || len(s.store.Missing(got.Packages)) > 0 {
			t.Errorf("%s: %v, %v", name, got, err)
		}
		if noted == slices.Equal(got.Packages, pinnedBuild.Packages) {
			t.Errorf("%s: noted is %v", name, noted)
		}
	}
}

func TestFailedDownloadNamesWhatCommandAccepts(t *testing.T) {
	s := sourcesWith(t, newSeries, newSeries, newSeries)
	for alternative, hasFlag := range map[string]bool{"": false, TarballHint: true} {
		s.o.Alternative = alternative
		_, err := s.fetch(t.Context())
		if remedy := hint.Of(err); !strings.Contains(remedy, EnvMirror) || strings.Contains(remedy, "--") != hasFlag {
			t.Errorf("%v: %s", err, remedy)
		}
	}
}

func TestUpdateGetsFixesAndNeverGoesBack(t *testing.T) {
	for name, c := range map[string]struct{ installed, apt, want debian.List }{
		"library":               {installed: pinnedBuild, apt: newLibrary, want: newLibrary},
		"patch":                 {installed: pinnedBuild, apt: newPatch, want: newPatch},
		"unchanged":             {installed: newPatch, apt: newPatch},
		"earlier patch":         {installed: newPatch, apt: newLibrary},
		"stale mirror":          {installed: pinnedBuild, apt: oldBuild},
		"later series":          {installed: oldBuild, apt: newSeries, want: pinnedBuild},
		"no apt":                {installed: oldBuild, want: pinnedBuild},
		"no apt, later library": {installed: newLibrary},
		"no apt, later patch":   {installed: newPatch},
	} {
		got, err := sourcesWith(t, debian.List{}, c.apt, pinnedBuild).fetchUpdate(t.Context(), engineTree.manifest(c.installed))
		if errors.Is(err, errUpToDate) {
			got, err = debian.List{}, nil
		}
		if err != nil || !slices.Equal(got.Packages, c.want.Packages) {
			t.Errorf("%s: %v, %v", name, got, err)
		}
	}
}

func TestDefaultSeriesIsPinnedForEachArchitecture(t *testing.T) {
	for arch := range platforms {
		l, err := debian.Pinned(arch)
		if err != nil || Series(serverVersion(l)) != DefaultSeries || l.Version("libc6") == "" || l.Date.IsZero() {
			t.Errorf("%s: %v, %v", arch, l, err)
		}
		for _, p := range l.Packages {
			if !strings.HasPrefix(p.Path, "pool/") || len(p.SHA256) != 64 || (p.Arch != arch && p.Arch != "all") {
				t.Errorf("%s: %+v", arch, p)
			}
		}
	}
}

func TestDownloadForOtherMachinesIsNotRunOrUsedHere(t *testing.T) {
	o := cacheWith(t)
	o.CacheDir = treeWith(t, map[string]string{
		"linux-other/engine-9.7.4-2/usr/sbin/mysqld": "not a program",
		"linux-other/engine-9.7.4-2/" + manifestName: `{"name": "engine", "version": "9.7.4-2"}`,
	})
	if in, err := Find(t.Context(), o); err == nil {
		t.Errorf("%v is used", in)
	}
	o.Arch = "other"
	if in, err := EnsureDownload(t.Context(), o); err != nil || in.Version.Release() != "9.7.4" {
		t.Errorf("%v, %v", in, err)
	}
}

func TestTrimmingKeepsCopyrightFiles(t *testing.T) {
	const doc = "usr/share/doc/libc6/"
	root, err := os.OpenRoot(treeWith(t, map[string]string{doc + "copyright": "", doc + "changelog.gz": "", doc + "README": ""}))
	if err != nil {
		t.Fatal(err)
	}
	err = errors.Join(engineTree.trim(root), root.Close())
	left, _ := filepath.Glob(filepath.Join(root.Name(), doc, "*"))
	if err != nil || len(left) != 1 || filepath.Base(left[0]) != "copyright" {
		t.Errorf("%v, %v", left, err)
	}
}
