package zoneinfo

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// Local returns the name of the zone that the machine is in, such as Europe/Zurich, as
// mysqld would find it: TZ, then /etc/localtime. A machine that says nothing is in UTC.
// False says that it is in a zone without a name.
func Local() (name string, ok bool) {
	name, ok = local(os.Getenv("TZ"), "/etc", folder)
	if base := strings.TrimPrefix(name, "Etc/"); slices.Contains(universal, base) {
		name = "UTC"
	}
	return name, ok
}

// universal are the names of UTC: machines differ in which one they use.
var universal = []string{"UTC", "UCT", "Universal", "Zulu", "GMT", "GMT0", "GMT+0", "GMT-0", "Greenwich"}

func local(tz, etc, zones string) (string, bool) {
	if tz = strings.TrimPrefix(tz, ":"); tz != "" {
		tz = strings.TrimPrefix(tz, zones+"/")
		return tz, Known(tz)
	}
	file := filepath.Join(etc, "localtime")
	if to, err := filepath.EvalSymlinks(file); err == nil && to != file {
		if link, err := os.Readlink(file); err == nil { // the name that was chosen, not what it leads to
			if _, name, found := strings.Cut(link, "zoneinfo/"); found && Known(name) {
				return name, true
			}
		}
		if _, name, found := strings.Cut(to, "zoneinfo/"); found && Known(name) {
			return name, true
		}
	}
	data, err := os.ReadFile(file)
	if err != nil {
		return "UTC", true
	}
	if text, err := os.ReadFile(filepath.Join(etc, "timezone")); err == nil {
		if name := strings.TrimSpace(string(text)); same(filepath.Join(zones, name), data) && Known(name) {
			return name, true
		}
	}
	return search(zones, data)
}

// OnMachine reports whether programs of this machine, such as mysqld, can tell the time of a
// zone. Those that cannot go by UTC, and do not say so.
func OnMachine(name string) bool {
	if name == "UTC" || name == "" {
		return true
	}
	_, err := os.Stat(filepath.Join(folder, name))
	return err == nil || !Known(name) // a rule instead of a name needs no file
}

// InTables reports whether MySQL's tables get a zone of this name. They ignore case.
func InTables(name string) bool {
	if Known(name) {
		return true
	}
	db, err := Load()
	return err != nil || slices.ContainsFunc(db.Zones, func(z Zone) bool {
		return slices.ContainsFunc(z.Names, func(n string) bool { return strings.EqualFold(n, name) })
	})
}

// Known reports whether a name is one of a zone, of the machine or of this program.
func Known(name string) bool {
	if name == "" || name == "Local" {
		return false
	}
	_, err := time.LoadLocation(name)
	return err == nil
}

func same(path string, data []byte) bool {
	other, err := os.ReadFile(path)
	return err == nil && bytes.Equal(other, data)
}

// search finds the zone of which a file is a copy.
func search(zones string, data []byte) (name string, ok bool) {
	_ = filepath.WalkDir(zones, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || ok {
			return nil //nolint:nilerr // what cannot be read is not it
		}
		if n, _ := filepath.Rel(zones, path); same(path, data) && Known(n) {
			name, ok = n, true
		}
		return nil
	})
	return name, ok
}
