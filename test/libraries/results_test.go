package libraries

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

// verdict is how a paused run has ended.
type verdict int

const (
	verdictContinued verdict = iota // as on the stock server
	verdictFailed                   // with an error that is true
	// verdictOvertaken is verdictFailed for a service whose replayed transaction has then read a table
	// that had changed since its snapshot. The other runs of its batch write to the same tables.
	verdictOvertaken
	verdictWrong
)

type result struct {
	*service
	change  change
	verdict verdict
}

// results holds the result of each pause.
type results []result

func (rs *results) add(s *service, c change, v verdict) { *rs = append(*rs, result{s, c, v}) }

// verdicts holds the number of pauses for each verdict.
type verdicts [verdictWrong + 1]int

func (v verdicts) pauses() int {
	return v[verdictContinued] + v[verdictFailed] + v[verdictOvertaken] + v[verdictWrong]
}

// count groups the pauses of either the cursors or the other programs.
func (rs results) count(cursors bool, group func(result) string) map[string]verdicts {
	groups := map[string]verdicts{}
	for _, r := range rs {
		if (r.kind == kindCursor) == cursors {
			counts := groups[group(r)]
			counts[r.verdict]++
			groups[group(r)] = counts
		}
	}
	return groups
}

// The groups are two cells of a table.
func byLibrary(r result) string { return r.library + " | " + r.settings }

func byChange(r result) string {
	if strings.HasSuffix(r.settings, "tuned") {
		return r.change.cause() + " | tuned"
	}
	return r.change.cause() + " | default"
}

// print writes tables in Markdown.
func (rs results) print() {
	printTable("Library", rs.count(false, byLibrary))
	printTable("Cursors", rs.count(true, byLibrary))
	printTable("Change, without cursors", rs.count(false, byChange))
}

func printTable(title string, groups map[string]verdicts) {
	if len(groups) == 0 {
		return
	}
	fmt.Printf("\n| %s | Settings | Pauses | Continued | Snapshot | Failed | Wrong |\n| --- | --- | --- | --- | --- | --- | --- |\n", title)
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		v := groups[name]
		fmt.Printf("| %s | %d | %d | %d | %d | %d |\n", name, v.pauses(), v[verdictContinued], v[verdictOvertaken], v[verdictFailed], v[verdictWrong])
	}
}

// require checks the share of continued pauses for kills and for switchovers, with default and with tuned settings.
// Cursors do not count, and neither do the runs that others have overtaken.
func (rs results) require(t *testing.T, percent int) {
	groups := rs.count(false, byChange)
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		v := groups[name]
		if pauses := v.pauses() - v[verdictOvertaken]; 100*v[verdictContinued] < percent*pauses {
			t.Errorf("%s: %d of %d pauses have continued, which is less than %d %%", name, v[verdictContinued], pauses, percent)
		}
	}
}
