package defects

import (
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// recommended is the oldest patch release of each LTS series that is installed without a warning.
var recommended = []string{"8.4.11", "9.7.4"}

// recommendedPercona is the same for Percona Server, which publishes its releases later.
var recommendedPercona = []string{"8.4.11", "9.7.2"}

// Warnings returns what an operator should know before running a release: that it lacks later
// fixes, and which defects it is known to have. The vendor is as for Outdated.
func Warnings(vendor, release string) []string {
	var warnings []string
	if outdated := Outdated(vendor, release); outdated != "" {
		warnings = append(warnings, outdated)
	}
	bugs := slices.DeleteFunc(Of(release), func(d Defect) bool { return d.Intended })
	byRemedy := map[string][]string{}
	var remedies []string
	for _, d := range bugs {
		remedy := d.Remedy
		if d.Setting.Option != "" {
			remedy = fmt.Sprintf("new clusters avoid them with %s = %s", d.Setting.Option, d.Setting.Value)
		}
		if byRemedy[remedy] == nil {
			remedies = append(remedies, remedy)
		}
		byRemedy[remedy] = append(byRemedy[remedy], d.Name)
	}
	for _, remedy := range remedies {
		warnings = append(warnings, fmt.Sprintf("MySQL %s has known defects (%s); %s; 'phxsql engine check' describes them",
			release, strings.Join(byRemedy[remedy], ", "), remedy))
	}
	return warnings
}

// Outdated returns why a release lacks fixes that later ones have, or may soon lack them, or "".
// The vendor is the Flavor of an install.Version, or empty if it is unknown.
func Outdated(vendor, release string) string {
	current := recommended
	if vendor == install.FlavorPercona {
		current = recommendedPercona
	}
	for _, r := range current {
		switch {
		case install.NewerSeries(release, r):
		case sqltext.ParseVersion(release) >= sqltext.ParseVersion(r):
			return ""
		case install.Series(release) == install.Series(r):
			return fmt.Sprintf("MySQL %s is an old patch release, which lacks later bug and security fixes; "+
				"for production, install %s or later from the vendor's packages or tarball", release, r)
		default:
			return fmt.Sprintf("MySQL %s belongs to an innovation series, which no longer gets fixes; for production, use the LTS series %s",
				release, install.Series(r))
		}
	}
	return fmt.Sprintf("MySQL %s has not been tested with this PhxSQL, and may be an innovation release, which gets fixes for only a few months; "+
		"for production, use the LTS series %s", release, install.DefaultSeries)
}
