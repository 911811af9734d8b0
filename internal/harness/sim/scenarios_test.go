package sim

import (
	"strings"
	"testing"
)

// TestScriptedScenariosViolateNoInvariant runs every scripted scenario twice: with and without the
// checks listed in earlyChecks. Package mutants tests the converse, that each scenario fails when
// the corresponding bug is injected.
func TestScriptedScenariosViolateNoInvariant(t *testing.T) {
	for _, sc := range Scenarios {
		t.Run(sc.Name, func(t *testing.T) {
			for _, skipEarlyChecks := range []bool{false, true} {
				_, v := sc.Run(skipEarlyChecks, true)
				if v != nil {
					t.Fatalf("%v\n%s", v, strings.Join(v.Trace[max(0, len(v.Trace)-60):], "\n"))
				}
			}
		})
	}
}
