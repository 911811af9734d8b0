package install

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// Version is a server release as "mysqld --version" prints it.
type Version struct {
	Major, Minor, Patch int
	// Flavor is "MySQL", "Percona Server" or "MariaDB".
	Flavor string
}

// FlavorPercona is the Flavor of Percona Server.
const FlavorPercona = "Percona Server"

// minMajor and minMinor give the oldest supported MySQL release. Earlier releases lack the
// "replica" terminology and tagged GTIDs. Also, package mysqld resets the binary log before each
// start, and that procedure has not been verified with them.
const (
	minMajor = 8
	minMinor = 4
)

func (v Version) String() string { return v.Flavor + " " + v.Release() }

// Release is the bare number, such as "9.7.4".
func (v Version) Release() string {
	return fmt.Sprintf("%d.%d.%d", v.Major, v.Minor, v.Patch)
}

// Series is the release without its patch level, such as "9.7".
func (v Version) Series() string { return fmt.Sprintf("%d.%d", v.Major, v.Minor) }

// vendorOptions returns the server options that disable a vendor's unsafe extensions. Percona
// Server's telemetry component is unsafe in a cluster, because it creates an account with the
// REPLICATION SLAVE privilege outside the replicated log.
func (v Version) vendorOptions() []string {
	if v.Flavor != FlavorPercona {
		return nil
	}
	return []string{"--loose-percona-telemetry-disable=1"}
}

// AtLeast reports whether v is release major.minor or newer.
func (v Version) AtLeast(major, minor int) bool {
	return v.Major > major || (v.Major == major && v.Minor >= minor)
}

func (v Version) check() error {
	if v.Flavor == "MariaDB" {
		return fmt.Errorf("%s is not supported: it reports success for unacknowledged commits "+
			"(hint: install MySQL or Percona Server >= %d.%d, or specify an installation with %s)",
			v, minMajor, minMinor, EnvBasedir)
	}
	if !v.AtLeast(minMajor, minMinor) {
		return fmt.Errorf("%s is too old (hint: install MySQL or Percona Server >= %d.%d, or specify an installation with %s)",
			v, minMajor, minMinor, EnvBasedir)
	}
	return nil
}

var versionPattern = regexp.MustCompile(`Ver\s+(\d{1,4})\.(\d{1,4})\.(\d{1,4})`)

// parseVersion reads the line that "mysqld --version" prints.
func parseVersion(line string) (Version, error) {
	m := versionPattern.FindStringSubmatch(line)
	if m == nil {
		return Version{}, fmt.Errorf("parse server version from %q", FirstLine([]byte(line)))
	}
	var v Version
	for i, field := range []*int{&v.Major, &v.Minor, &v.Patch} {
		*field, _ = strconv.Atoi(m[i+1]) // cannot fail: the pattern matches at most four digits
	}
	v.Flavor = "MySQL"
	for _, flavor := range []string{"MariaDB", FlavorPercona} {
		if strings.Contains(line, flavor) {
			v.Flavor = flavor
		}
	}
	return v, nil
}
