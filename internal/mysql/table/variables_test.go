package table

import (
	"strings"
	"testing"
)

// The first combination of session variables that a Planner tries must set each variable in
// PinnedVariables to DEFAULT, which is its global value.
func TestGeneratedColumnsAreFirstEvaluatedWithGlobalVariableValues(t *testing.T) {
	for _, v := range PinnedVariables {
		if set := (environment{}).statement(); !strings.Contains(set, v.Name+" = DEFAULT") {
			t.Errorf("%s has a fixed value: %s", v.Name, set)
		}
	}
}
