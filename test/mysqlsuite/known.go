package mysqlsuite

import (
	_ "embed"
	"fmt"
	"maps"
	"slices"
	"strings"
)

//go:embed differences.txt
var differences string

//go:embed few.txt
var few string

// Few returns the names of a sample of quick tests from all areas of SQL. All of these tests are
// expected to give the same output on a cluster and on a single server.
func Few() []string { return strings.Fields(few) }

// Known returns the tests whose output is known to differ between a cluster and a single server,
// with the reason for each.
func Known() map[string]string {
	known := map[string]string{}
	reason := ""
	for line := range strings.Lines(differences) {
		switch text := strings.TrimSpace(line); {
		case text == "" || strings.HasPrefix(text, "#"):
		case strings.HasPrefix(line, "\t"):
			for _, test := range strings.Fields(text) {
				known[test] = reason
			}
		default:
			reason = text
		}
	}
	return known
}

// Judge returns the mismatches between the results and differences.txt: tests that differ but are
// not listed, and listed tests that no longer differ.
func Judge(results []Result) []string {
	var faults []string
	known := Known()
	for _, r := range results {
		reason, listed := known[r.Test]
		switch {
		case r.Verdict == Differs && !listed:
			faults = append(faults, fmt.Sprintf("%s differs, and differences.txt has no reason: %s", r.Test, r.Reason))
		case r.Verdict != Differs && listed:
			faults = append(faults, fmt.Sprintf("%s is in differences.txt (%s), but it is %s", r.Test, reason, r.Verdict))
		}
	}
	return faults
}

// Table formats the number of results for each verdict and reason.
func Table(results []Result) string {
	known := Known()
	counts := map[string]int{}
	for _, r := range results {
		why := r.Reason
		if r.Verdict == Differs {
			why = known[r.Test]
		}
		counts[fmt.Sprintf("%-9s %s", r.Verdict, why)]++
	}
	var b strings.Builder
	for _, row := range slices.SortedFunc(maps.Keys(counts), strings.Compare) {
		fmt.Fprintf(&b, "%5d %s\n", counts[row], strings.TrimSpace(row))
	}
	return b.String()
}
