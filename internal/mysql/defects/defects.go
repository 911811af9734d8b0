// Package defects holds the table of known defects and incompatible changes of MySQL. An entry
// gives the releases that have it, a probe that shows it on a server, a search for the affected
// objects, accounts and statements, and the setting or step that avoids it.
//
// The table supplies the server's default options, the checks before an import and before an
// upgrade, and 'phxsql engine check'. The tests run every probe on every supported series. Package
// scratch runs the probes on a server of any build.
//
// A release is a string such as "9.7.4". A suffix such as "-log" is ignored.
package defects

import (
	"slices"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Defect is an entry of the table.
type Defect struct {
	// Name identifies the entry in reports and in --accept. It never changes.
	Name string
	// Summary says what goes wrong.
	Summary string
	// Intended is true for a deliberate, incompatible change, and false for a bug.
	Intended bool
	// Since is the first release that has the defect. Fixed is the first later release that does
	// not have it, or empty if none is known.
	Since, Fixed string
	// Setting avoids the defect. It is zero if no server option does.
	Setting Setting
	// Remedy is the step that the operator takes.
	Remedy string
	Probe  Probe

	// find returns the affected objects or accounts. It is nil if the defect affects only
	// statements that clients send.
	find func(*Inventory, Target) []string
	// note returns the objects that keep working, unless clients or data meet the defect. It may be nil.
	note func(*Inventory, Target) []string
	// match returns the affected parts of a statement. It may be nil.
	match func(Statement) []Match
	// stopsReplica is set if a replica with the defect cannot follow a statement that match finds.
	// With stopsView, that holds only for the definition of a view, which the replica resolves.
	stopsReplica, stopsView bool
}

// Setting is a server option that avoids a defect.
type Setting struct {
	Option string
	// Value avoids the defect, and Defective is MySQL's default, which has it.
	Value, Defective string
}

// All returns the table.
func All() []Defect { return slices.Concat(foreignKeyDefects, incompatibilities) }

// Affects reports whether a release has the defect when it runs with MySQL's default options.
func (d Defect) Affects(release string) bool {
	version := sqltext.ParseVersion(release)
	return version >= sqltext.ParseVersion(d.Since) && (d.Fixed == "" || version < sqltext.ParseVersion(d.Fixed))
}

// Of returns the entries that affect a release.
func Of(release string) []Defect {
	return slices.DeleteFunc(All(), func(d Defect) bool { return !d.Affects(release) })
}

// Settings returns the server options that avoid the defects of a release, by option name.
func Settings(release string) map[string]string {
	options := map[string]string{}
	for _, d := range Of(release) {
		if d.Setting.Option != "" {
			options[d.Setting.Option] = d.Setting.Value
		}
	}
	return options
}
