package arch

import (
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/platform/release"
)

var (
	numberedGate = regexp.MustCompile(`\brelease\.V(\d+)\b`)
	movingGate   = regexp.MustCompile(`\b(?:AtLeast|Require|Since)\(release\.(?:Current|Previous)\b`)
)

// staleGates returns the gates in a source text that every cluster passes, given the previous
// release, and those that name no fixed release.
func staleGates(text string, previous release.Number) []string {
	found := movingGate.FindAllString(text, -1)
	for _, m := range numberedGate.FindAllStringSubmatch(text, -1) {
		if n, _ := strconv.Atoi(m[1]); release.Number(n) <= previous {
			found = append(found, m[0])
		}
	}
	return found
}

// All members run at least the previous release, so code for earlier ones must be deleted.
func TestNoGateIsOlderThanThePreviousRelease(t *testing.T) {
	obsoleteNext := 0
	for _, file := range files(t, ".go") {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		text := read(t, file)
		for _, gate := range staleGates(text, release.Previous) {
			t.Errorf("%s: %s is obsolete, or names no fixed release", file, gate)
		}
		obsoleteNext += len(staleGates(text, release.Current))
	}
	if obsoleteNext == 0 {
		t.Error("no gate would be found after the next release")
	}
}
