package importer

import (
	"fmt"
	"slices"
)

// Weight is what a finding means for the move.
type Weight string

// The weights, the heaviest first.
const (
	Stops   Weight = "stops"   // the import does not begin, unless it is accepted
	Changes Weight = "changes" // something will be different in the cluster
	Note    Weight = "note"    // good to know
)

// AcceptLeftOut is the name under which people accept that objects are not copied.
const AcceptLeftOut = "left_out"

// Finding is something about the old server that matters for the move.
type Finding struct {
	Name   string `json:"name"` // never changes
	Weight Weight `json:"weight"`
	What   string `json:"what"`
	Do     string `json:"do"`
	// Objects are the first of those that it is about, and More how many there are besides.
	Objects []string `json:"objects,omitempty"`
	More    int      `json:"more,omitempty"`
}

// maxObjects is how many objects a finding names.
const maxObjects = 20

// about names what a finding is about.
func (f Finding) about(objects []string) Finding {
	f.Objects = objects[:min(len(objects), maxObjects)]
	f.More = len(objects) - len(f.Objects)
	return f
}

// Report is what Check has found.
type Report struct {
	Address string `json:"address"`
	Version string `json:"version"`
	Schemas int    `json:"schemas"`
	Tables  int    `json:"tables"`
	Rows    int64  `json:"rows"`  // about
	Bytes   int64  `json:"bytes"` // with indexes
	// Findings are in the order of their weight.
	Findings []Finding `json:"findings"`
}

// Stopped returns the names of findings that keep the import from beginning, but for those that are
// accepted.
func (r *Report) Stopped(accepted []string) []string {
	var names []string
	for _, f := range r.Findings {
		if f.Weight == Stops && !slices.Contains(accepted, f.Name) {
			names = append(names, f.Name)
		}
	}
	return names
}

func (r *Report) add(list ...Finding) { r.Findings = append(r.Findings, list...) }

// sort puts the heaviest first.
func (r *Report) sort() {
	weights := []Weight{Stops, Changes, Note}
	slices.SortStableFunc(r.Findings, func(a, b Finding) int {
		return slices.Index(weights, a.Weight) - slices.Index(weights, b.Weight)
	})
}

// size writes a number of bytes for people.
func size(n int64) string {
	switch {
	case n >= 1<<40:
		return fmt.Sprintf("%.1f TiB", float64(n)/(1<<40))
	case n >= 1<<30:
		return fmt.Sprintf("%.1f GiB", float64(n)/(1<<30))
	}
	return fmt.Sprintf("%.1f MiB", float64(n)/(1<<20))
}
