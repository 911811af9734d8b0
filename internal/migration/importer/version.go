package importer

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// Version is the version of a MySQL server.
type Version struct {
	Major, Minor, Patch int
	// MariaDB is true for a MariaDB server, whose version numbers are not comparable with MySQL's.
	MariaDB bool
}

var versionForm = regexp.MustCompile(`^(?:5\.5\.5-)?(\d{1,4})\.(\d{1,4})\.(\d{1,4})`)

// ParseVersion parses the result of VERSION().
func ParseVersion(text string) (Version, error) {
	m := versionForm.FindStringSubmatch(text)
	if m == nil {
		return Version{}, fmt.Errorf("read the server's version: %q is not a version number", text)
	}
	v := Version{MariaDB: strings.Contains(strings.ToLower(text), "mariadb")}
	for i, to := range []*int{&v.Major, &v.Minor, &v.Patch} {
		*to, _ = strconv.Atoi(m[i+1]) // cannot fail: at most four digits
	}
	return v, nil
}

// String formats the version as major.minor.patch.
func (v Version) String() string { return fmt.Sprintf("%d.%d.%d", v.Major, v.Minor, v.Patch) }

// Before reports whether v is older than the given version.
func (v Version) Before(major, minor, patch int) bool {
	return cmp.Or(cmp.Compare(v.Major, major), cmp.Compare(v.Minor, minor), cmp.Compare(v.Patch, patch)) < 0
}
