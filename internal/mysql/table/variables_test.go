package table

import (
	"strings"
	"testing"
)

// This applies to the session variables in PinnedVariables.
func TestGeneratedColumnsAreFirstEvaluatedWithGlobalVariableValues(t *testing.T) {
	for _, v := range PinnedVariables {
		if set := (environment{}).statement(); !strings.Contains(set, v.Name+" = DEFAULT") {
			t.Errorf("%s has a fixed value: %s", v.Name, set)
		}
	}
}
