package zoneinfo

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

func find(t *testing.T, db Database, name string) Zone {
	t.Helper()
	for _, z := range db.Zones {
		if slices.Contains(z.Names, name) {
			return z
		}
	}
	t.Fatalf("%s is missing", name)
	return Zone{}
}

// offset returns the UTC offset that MySQL would use at the given time, which is the offset of the
// last transition up to that time.
func (z Zone) offset(at time.Time) int {
	typ := 0
	for _, tr := range z.Transitions {
		if tr.At <= at.Unix() {
			typ = tr.Type
		}
	}
	return z.Types[typ].Offset
}

// A machine without zone files uses the built-in zones, and both databases give the same offsets.
func TestSystemAndBuiltInZonesGiveExpectedOffsets(t *testing.T) {
	own, err := load(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	machine, err := Load()
	if err != nil {
		t.Fatal(err)
	}
	for what, db := range map[string]Database{"machine": machine, "program": own} {
		names := 0
		for _, z := range db.Zones {
			names += len(z.Names)
			if len(z.Transitions) > maxTransitions || len(z.Transitions) == 0 {
				t.Errorf("%s: %s has %d transitions", what, z.Names[0], len(z.Transitions))
			}
			if !slices.IsSortedFunc(z.Transitions, func(a, b Transition) int { return int(a.At/2 - b.At/2) }) {
				t.Errorf("%s: the transitions of %s are not in order", what, z.Names[0])
			}
		}
		if names < 400 || len(db.Zones) >= names {
			t.Errorf("%s: %d zones with %d names", what, len(db.Zones), names)
		}
		for _, tt := range []struct {
			zone string
			at   string
			want int
		}{
			{"Europe/Zurich", "2026-07-01T12:00:00Z", 7200},
			{"Europe/Zurich", "2026-12-31T12:00:00Z", 3600},
			{"Europe/Zurich", "2077-07-01T12:00:00Z", 7200}, // beyond the range of 32-bit timestamps
			{"America/New_York", "1970-01-01T00:00:01Z", -5 * 3600},
			{"Australia/Sydney", "1972-01-15T00:00:00Z", 11 * 3600},
			{"Asia/Kolkata", "2000-01-01T00:00:00Z", 19800},
			{"UTC", "2026-07-01T12:00:00Z", 0},
		} {
			at, _ := time.Parse(time.RFC3339, tt.at)
			if got := find(t, db, tt.zone).offset(at); got != tt.want {
				t.Errorf("%s: %s at %s is %d s off UTC, want %d", what, tt.zone, tt.at, got, tt.want)
			}
		}
	}
}

// The offsets that MySQL computes from the tables match those of package time, for all years.
func TestZoneTransitionsMatchGoTimePackage(t *testing.T) {
	testenv.NotShort(t)
	db, err := loadBuiltIn()
	if err != nil {
		t.Fatal(err)
	}
	for _, z := range db.Zones {
		loc, err := time.LoadLocation(z.Names[0])
		if err != nil {
			t.Fatal(err)
		}
		end := time.Date(horizon, 1, 1, 0, 0, 0, 0, time.UTC)
		if last := len(z.Transitions) - 1; last+1 == maxTransitions {
			// The zone's transitions were cut off at maxTransitions. This happens for Gaza, which has four
			// transitions in some years.
			end = time.Unix(z.Transitions[last].At, 0)
		}
		for at := time.Unix(1, 0); at.Before(end); at = at.Add(41*24*time.Hour + 5*time.Hour) {
			if _, want := at.In(loc).Zone(); z.offset(at) != want {
				t.Fatalf("%s at %v: %d s off UTC, want %d", z.Names[0], at.UTC(), z.offset(at), want)
			}
		}
	}
}

// names.txt must match the version of the zone database that Go embeds.
func TestZoneNamesMatchDatabaseEmbeddedInGo(t *testing.T) {
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		t.Skip("there is no Go to compare with")
	}
	script, err := os.ReadFile(filepath.Join(strings.TrimSpace(string(root)), "lib", "time", "update.bash"))
	if err != nil {
		t.Skip("this Go comes without its zones")
	}
	code := regexp.MustCompile(`(?m)^DATA=(\S+)`).FindSubmatch(script)
	if code == nil || !strings.HasPrefix(builtIn, "# version "+string(code[1])+"\n") {
		t.Errorf("Go has the zones of %s; names.txt begins with %q: write the names of lib/time/zoneinfo.zip into it", code, builtIn[:20])
	}
}

func TestLocalZoneIsDetectedFromTZOrLocaltime(t *testing.T) {
	etc, zones := t.TempDir(), filepath.Join(t.TempDir(), "zoneinfo")
	write := func(path, text string) {
		t.Helper()
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	check := func(what, tz, want string, known bool) {
		t.Helper()
		if got, ok := local(tz, etc, zones); got != want || ok != known {
			t.Errorf("%s: %q, %v", what, got, ok)
		}
	}
	check("nothing is said", "", "UTC", true)
	check("TZ", "Asia/Tokyo", "Asia/Tokyo", true)
	check("TZ as a file", ":"+zones+"/Asia/Tokyo", "Asia/Tokyo", true)
	check("TZ as a rule", "CET-1CEST,M3.5.0,M10.5.0/3", "CET-1CEST,M3.5.0,M10.5.0/3", false)
	write(filepath.Join(zones, "Europe/Zurich"), "zurich")
	write(filepath.Join(zones, "Europe/Busingen"), "zurich")
	if err := os.Symlink(filepath.Join(zones, "Europe/Zurich"), filepath.Join(etc, "localtime")); err != nil {
		t.Fatal(err)
	}
	check("a link", "", "Europe/Zurich", true)
	if err := os.Remove(filepath.Join(etc, "localtime")); err != nil {
		t.Fatal(err)
	}
	write(filepath.Join(etc, "localtime"), "zurich")
	check("a copy", "", "Europe/Busingen", true)
	write(filepath.Join(etc, "timezone"), "Europe/Zurich\n")
	check("a copy with its name", "", "Europe/Zurich", true)
	write(filepath.Join(etc, "localtime"), "a zone of one's own")
	check("a file that is no known zone", "", "", false)
}
