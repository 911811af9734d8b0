// Package debian names and downloads packages of Debian unstable. It neither unpacks nor installs them.
//
// A List comes from this program (Pinned), or from an index whose signature apt has verified
// (Apt.Resolve). A Store accepts a file only with the list's checksum, so no mirror needs to be trusted.
package debian

import (
	"embed"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Suite is the only Debian suite that has MySQL packages.
const Suite = "unstable"

// MySQL names the packages of a MySQL build, without their dependencies. The server is first.
var MySQL = []string{"mysql-server-core", "mysql-client-core"}

// Package is one file of Debian's archive.
type Package struct {
	Name    string `json:"name"`
	Version string `json:"version"`
	Arch    string `json:"arch"`
	Path    string `json:"path"` // relative to the root of a mirror
	Size    int64  `json:"size"`
	SHA256  string `json:"sha256"`
}

// ID is the name that apt gives to the package's file, without ".deb".
func (p Package) ID() string {
	return p.Name + "_" + strings.ReplaceAll(p.Version, ":", "%3a") + "_" + p.Arch
}

// List is a set of packages from one state of the archive, sorted by ID.
type List struct {
	Date     time.Time `json:"date"` // when Debian published that state
	Packages []Package `json:"packages"`
}

// Version returns the version of a package without its epoch, or "" if the list lacks the package.
func (l List) Version(name string) string {
	for _, p := range l.Packages {
		if p.Name == name {
			return p.Version[strings.Index(p.Version, ":")+1:]
		}
	}
	return ""
}

// Shared returns the packages that are in both lists.
func (l List) Shared(other List) []Package {
	return slices.DeleteFunc(slices.Clone(l.Packages), func(p Package) bool {
		return !slices.ContainsFunc(other.Packages, func(q Package) bool { return q.SHA256 == p.SHA256 })
	})
}

// pinned holds one list for each architecture. 'make pin-mysql' writes them.
//
//go:embed pinned
var pinned embed.FS

// Pinned returns this release's MySQL build for an architecture, such as amd64.
func Pinned(arch string) (List, error) {
	var l List
	text, err := pinned.ReadFile("pinned/" + arch + ".json")
	if err != nil {
		return l, fmt.Errorf("there is no download for the architecture %s", arch)
	}
	err = json.Unmarshal(text, &l)
	return l, err
}
