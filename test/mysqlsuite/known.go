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

//go:embed statements.txt
var excusedStatements string

//go:embed few.txt
var few string

// Few returns the names of a sample of quick tests from all areas of SQL. All of these tests are
// expected to give the same output on a cluster and on a single server.
func Few() []string { return strings.Fields(few) }

// Known returns the tests whose output is known to differ between a cluster and a single server,
// with the reason for each.
func Known() map[string]string {
	known := map[string]string{}
	for reason, lines := range sections(differences) {
		for test := range strings.FieldsSeq(strings.Join(lines, " ")) {
			known[test] = reason
		}
	}
	return known
}

// sections returns the indented lines of a file by the heading above them.
func sections(file string) map[string][]string {
	all := map[string][]string{}
	heading := ""
	for line := range strings.Lines(file) {
		switch text := strings.TrimSpace(line); {
		case text == "" || strings.HasPrefix(line, "#"):
		case strings.HasPrefix(line, "\t"):
			all[heading] = append(all[heading], text)
		default:
			heading = text
		}
	}
	return all
}

// Judge returns the mismatches between the results and differences.txt: tests that differ but are
// not listed, and listed tests that no longer differ. In a listed test, only the statements in
// statements.txt may differ.
func Judge(results []Result) []string {
	var faults []string
	known, excused := Known(), sections(excusedStatements)
	for _, r := range results {
		reason, listed := known[r.Test]
		switch {
		case r.Verdict == Differs && !listed:
			faults = append(faults, fmt.Sprintf("%s differs, and differences.txt has no reason: %s", r.Test, r.Reason))
		case r.Verdict != Differs && listed:
			faults = append(faults, fmt.Sprintf("%s is in differences.txt (%s), but it is %s", r.Test, reason, r.Verdict))
		case r.Verdict == Differs && len(r.Statements) == 0:
			faults = append(faults, fmt.Sprintf("%s differs, but its result names no statement: %s", r.Test, r.Reason))
		}
		for _, statement := range r.Statements {
			if !slices.Contains(excused[r.Test], statement) {
				faults = append(faults, fmt.Sprintf("%s differs in a statement that is not in statements.txt: %s", r.Test, statement))
			}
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
