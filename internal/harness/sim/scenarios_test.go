package sim

import (
	"strings"
	"testing"
)

// TestScriptedScenariosViolateNoInvariant runs every scripted scenario, with and without the checks
// that detect bugs early. Package mutants verifies that each scenario fails when its bug is
// injected.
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
