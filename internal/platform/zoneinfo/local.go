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

// Local returns the name of the machine's time zone, such as Europe/Zurich. Like mysqld, it checks
// the TZ variable first and then /etc/localtime. The default is UTC. The second result is false if
// the zone has no known name.
func Local() (name string, ok bool) {
	name, ok = local(os.Getenv("TZ"), "/etc", systemDir)
	if base := strings.TrimPrefix(name, "Etc/"); slices.Contains(universal, base) {
		name = "UTC"
	}
	return name, ok
}

// universal lists the aliases of UTC. Different machines use different aliases.
var universal = []string{"UTC", "UCT", "Universal", "Zulu", "GMT", "GMT0", "GMT+0", "GMT-0", "Greenwich"}

func local(tz, etc, zones string) (string, bool) {
	if tz = strings.TrimPrefix(tz, ":"); tz != "" {
		tz = strings.TrimPrefix(tz, zones+"/")
		return tz, Known(tz)
	}
	file := filepath.Join(etc, "localtime")
	if to, err := filepath.EvalSymlinks(file); err == nil && to != file {
		if link, err := os.Readlink(file); err == nil { // prefer the zone name in the first symbolic link, because that is the name that the user configured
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

// InTables reports whether mysql.time_zone_name will contain the given name, once the time zone
// tables are filled with the zones that Load returns. Names in that table are case-insensitive. If
// Load fails, InTables reports true.
func InTables(name string) bool {
	if Known(name) {
		return true
	}
	db, err := Load()
	return err != nil || slices.ContainsFunc(db.Zones, func(z Zone) bool {
		return slices.ContainsFunc(z.Names, func(n string) bool { return strings.EqualFold(n, name) })
	})
}

// Known reports whether the name is in the machine's time zone database or in the built-in
// database.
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

// search returns the zone whose file has the given content.
func search(zones string, data []byte) (name string, ok bool) {
	_ = filepath.WalkDir(zones, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || ok {
			return nil //nolint:nilerr // skip unreadable entries
		}
		if n, _ := filepath.Rel(zones, path); same(path, data) && Known(n) {
			name, ok = n, true
		}
		return nil
	})
	return name, ok
}
