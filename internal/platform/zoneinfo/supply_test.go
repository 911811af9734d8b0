package zoneinfo

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

func TestGeneratedTimeZoneFilesAreCorrect(t *testing.T) {
	testenv.OnlyFull(t)
	t.Setenv("TZDIR", t.TempDir())
	path := filepath.Join(t.TempDir(), "zone")
	for line := range strings.Lines(builtIn) {
		name := strings.TrimSpace(line)
		if name == "UTC" || name[0] == '#' {
			continue
		}
		if tz, err := Supply(name, path); err != nil || tz != ":"+path {
			t.Fatalf("%s: TZ=%s, %v", name, tz, err)
		}
		got, err := readZone(name, path)
		if err != nil {
			t.Fatal(err)
		}
		want, _ := time.LoadLocation(name)
		for at := time.Unix(0, 0); at.Year() <= 3000; at = at.AddDate(max(at.Year()-2030, 0)/2, 0, 100) {
			if g, w := at.In(got).Format(time.RFC822+"-0700"), at.In(want).Format(time.RFC822+"-0700"); g != w {
				t.Fatalf("%s at %v: %s, want %s", name, at, g, w)
			}
		}
	}
}

func TestTimeZoneFileIsGeneratedOnlyWhenNeeded(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TZDIR", dir)
	if err := os.WriteFile(filepath.Join(dir, "Custom"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for name, available := range map[string]bool{
		"UTC": true, "Custom": true, dir + "/Custom": true, "CET-1CEST,M3.5.0,M10.5.0/3": true, "<+08>-8": true, "Asia/Beijing": false,
	} {
		if tz, err := Supply(name, filepath.Join(dir, "zone")); tz != name || err != nil || Available(name) != available {
			t.Errorf("%s: TZ=%s, available %v, %v", name, tz, Available(name), err)
		}
	}
}
