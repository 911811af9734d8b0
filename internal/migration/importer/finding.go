package importer

import (
	"slices"

	"github.com/phxsql/phxsql/internal/migration/hosting"
)

// Severity is the impact of a finding on the migration.
type Severity string

// The severities, from highest to lowest.
const (
	Blocker Severity = "stops"   // the import does not start unless the finding is accepted
	Warning Severity = "changes" // something will be different in the cluster
	Note    Severity = "note"    // for information
)

// AcceptLeftOut is the name of the finding that lists the views and stored programs that cannot be
// copied.
const AcceptLeftOut = "left_out"

// Finding is a property of the source server that affects the migration.
type Finding struct {
	Name     string   `json:"name"` // a stable identifier
	Severity Severity `json:"weight"`
	What     string   `json:"what"`
	Do       string   `json:"do"`
	// Objects lists all affected objects.
	Objects []string `json:"objects,omitempty"`
	// ChangesSetting means that the advice in Do includes changing a setting of the cluster.
	ChangesSetting bool `json:"-"`
}

// withObjects returns the finding with its list of affected objects set.
func (f Finding) withObjects(objects []string) Finding {
	f.Objects = objects
	return f
}

// Report is the result of Check.
type Report struct {
	Address string `json:"address"`
	Version string `json:"version"`
	Schemas int    `json:"schemas"`
	Tables  int    `json:"tables"`
	Rows    int64  `json:"rows"`  // estimated row count
	Bytes   int64  `json:"bytes"` // size of the data, including indexes
	// Service is the hosted service that runs the server, if it is recognized.
	Service hosting.Service `json:"service,omitempty"`
	// Series is the recommended MySQL series for the cluster, such as "8.4".
	Series string `json:"recommended_series,omitempty"`
	// Findings are sorted by descending severity.
	Findings []Finding `json:"findings"`
	// Adopted holds the source's values of the options that the import sets in the cluster.
	Adopted map[string]string `json:"-"`
}

// Blockers returns the names of the findings that prevent the import and are not accepted.
func (r *Report) Blockers(accepted []string) []string {
	var names []string
	for _, f := range r.Findings {
		if f.Severity == Blocker && (f.Name == ClusterInUse || !slices.Contains(accepted, f.Name)) {
			names = append(names, f.Name)
		}
	}
	return names
}

func (r *Report) add(list ...Finding) { r.Findings = append(r.Findings, list...) }

// addFor adds a finding unless the list of affected objects is empty.
func (r *Report) addFor(objects []string, f Finding) {
	if len(objects) > 0 {
		r.add(f.withObjects(objects))
	}
}

// amend changes the findings with the given name.
func (r *Report) amend(name string, change func(*Finding)) {
	for i := range r.Findings {
		if r.Findings[i].Name == name {
			change(&r.Findings[i])
		}
	}
}

// sort orders the findings by descending severity.
func (r *Report) sort() {
	severities := []Severity{Blocker, Warning, Note}
	slices.SortStableFunc(r.Findings, func(a, b Finding) int {
		return slices.Index(severities, a.Severity) - slices.Index(severities, b.Severity)
	})
}
