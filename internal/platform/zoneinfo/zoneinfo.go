// Package zoneinfo reads a machine's time zones in the form of MySQL's time zone tables, and
// determines the machine's own zone. If the machine has no zone files (the package tzdata on most
// systems), the zones built into this program are used.
package zoneinfo

import (
	"bytes"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
	_ "time/tzdata" // for machines without zone files
)

// Database is all time zones of one release of the IANA database.
type Database struct {
	// Version is the IANA release, such as 2025b, or empty if it is unknown. Later releases sort
	// after earlier releases as strings.
	Version string
	Zones   []Zone
}

// Zone is one time zone with all its names.
type Zone struct {
	Names []string
	// Types are the local time types that the zone has used since 1970. Types[0] applies to times
	// before the first transition.
	Types []Type
	// Transitions are in chronological order, from the last transition before 1970 up to the year
	// 2100 (see horizon).
	Transitions []Transition
}

// Type is a local time type: an offset from UTC and its attributes.
type Type struct {
	Offset       int // seconds east of UTC
	DST          bool
	Abbreviation string
}

// Transition is the time at which a zone switches to another type.
type Transition struct {
	At   int64 // seconds since 1970
	Type int   // index in Types
}

const (
	// systemDir is where Linux systems store the zone files.
	systemDir = "/usr/share/zoneinfo"
	// horizon is the year up to which transitions are generated for daylight saving rules that have
	// no end date. For all later times, MySQL uses the offset of the last transition.
	horizon = 2100
	// maxTransitions limits the transitions of a zone. It stays below MySQL's limit of 280, which
	// applies to a zone that has repeated or skipped hours.
	maxTransitions = 270
	// earliest is the earliest time that MySQL's own loader writes.
	earliest = -1 << 31
	// maxFile is the maximum size of a zone file.
	maxFile = 1 << 20
)

//go:embed names.txt
var builtIn string

// Load reads the machine's time zones. If the machine has no zone files, Load uses the built-in
// zones.
func Load() (Database, error) { return load(systemDir) }

func load(dir string) (Database, error) {
	db, err := readDir(dir)
	if err != nil {
		return db, err
	}
	if len(db.Zones) == 0 {
		return loadBuiltIn()
	}
	return db, nil
}

func loadBuiltIn() (Database, error) {
	b := newBuilder()
	for line := range strings.Lines(builtIn) {
		name := strings.TrimSpace(line)
		if v, ok := strings.CutPrefix(name, "# version "); ok {
			b.db.Version = v
			continue
		}
		loc, err := time.LoadLocation(name)
		if err != nil {
			return b.db, fmt.Errorf("load time zone %s: %w", name, err)
		}
		b.add(name, loc)
	}
	return b.db, nil
}

// readDir reads the zone files below dir. It skips the subdirectories "right", which holds
// leap-second variants, and "posix", which holds duplicates.
func readDir(dir string) (Database, error) {
	b := newBuilder()
	b.db.Version = version(dir)
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		name, _ := filepath.Rel(dir, path)
		if d.IsDir() {
			if name == "right" || name == "posix" {
				return fs.SkipDir
			}
			return nil
		}
		if name == "posixrules" || name == "localtime" || name == "Factory" {
			return nil
		}
		loc, err := readZone(name, path)
		if err != nil || loc == nil {
			return err
		}
		b.add(name, loc)
		return nil
	})
	if err != nil {
		return b.db, fmt.Errorf("read time zones: %w", err)
	}
	return b.db, nil
}

// readZone loads the zone file at path. It returns nil if the file is not a zone file.
func readZone(name, path string) (*time.Location, error) {
	fi, err := os.Stat(path) // use Stat rather than Lstat, because many zone files are symbolic links
	if err != nil || !fi.Mode().IsRegular() || fi.Size() > maxFile {
		return nil, nil //nolint:nilerr // skip dangling links
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if !bytes.HasPrefix(data, []byte("TZif")) {
		return nil, nil
	}
	loc, err := time.LoadLocationFromTZData(name, data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return loc, nil
}

// version reads the IANA release from the first line of tzdata.zi. That file is the text form of
// the database, and is installed beside the zone files.
func version(dir string) string {
	text, err := os.ReadFile(filepath.Join(dir, "tzdata.zi"))
	if err != nil {
		return ""
	}
	line, _, _ := strings.Cut(string(text[:min(len(text), 100)]), "\n")
	v, _ := strings.CutPrefix(line, "# version ")
	if v == line || len(v) > 20 {
		return ""
	}
	return strings.TrimSpace(v)
}

// builder collects zones. It merges zones that are identical except for their names.
type builder struct {
	db  Database
	own map[string]int // maps a zone's content to its index in db.Zones
}

func newBuilder() *builder { return &builder{own: map[string]int{}} }

func (b *builder) add(name string, loc *time.Location) {
	z := convert(loc, horizon, maxTransitions)
	key := fmt.Sprint(z)
	i, known := b.own[key]
	if !known {
		i = len(b.db.Zones)
		b.own[key] = i
		b.db.Zones = append(b.db.Zones, z)
	}
	b.db.Zones[i].Names = append(b.db.Zones[i].Names, name)
}

// convert returns a location as a Zone, with its transitions from 1970 until the start of the given
// year. It lists at most limit transitions.
func convert(loc *time.Location, year, limit int) Zone {
	var z Zone
	for t := time.Unix(0, 0).In(loc); ; {
		start, end := t.ZoneBounds()
		name, offset := t.Zone()
		typ := Type{offset, t.IsDST(), name}
		i := slices.Index(z.Types, typ)
		if i < 0 {
			i = len(z.Types)
			z.Types = append(z.Types, typ)
		}
		at := int64(earliest)
		if !start.IsZero() {
			at = max(at, start.Unix())
		}
		if n := len(z.Transitions); n == 0 || z.Transitions[n-1].Type != i {
			z.Transitions = append(z.Transitions, Transition{at, i})
		}
		if end.IsZero() || end.Year() >= year || len(z.Transitions) == limit {
			return z
		}
		// Make sure that the loop advances. ZoneBounds can return the end of a year as "end", even
		// without a transition. If t is on the last day of a leap year, "end" can then be t or
		// earlier. Move on by one day in that case.
		if !end.After(t) {
			end = t.Add(24 * time.Hour)
		}
		t = end
	}
}

// Release returns the Version that Load would report.
func Release() string {
	if _, err := os.Stat(filepath.Join(systemDir, "UTC")); err == nil {
		return version(systemDir)
	}
	line, _, _ := strings.Cut(builtIn, "\n")
	return strings.TrimPrefix(line, "# version ")
}
