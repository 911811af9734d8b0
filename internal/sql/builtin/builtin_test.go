package builtin

import (
	"strings"
	"testing"
)

func TestLookupIgnoresCaseAndRespectsVersion(t *testing.T) {
	for _, c := range []struct {
		name    string
		version int
		want    Traits
	}{
		{"Get_Lock", Oldest, Locks | Waits},
		{"VECTOR_DIM", 90704, 0},
		{"VECTOR_DIM", Newest, 0},
		{"VECTOR_DIM", 80402, Unknown},
		{"VECTOR_DIM", Oldest, Unknown},
		{"", Newest, Unknown},
		{"ſleep", Newest, Unknown}, // Unicode folds the first letter to s
		{strings.Repeat("abs", 20), Newest, Unknown},
	} {
		if got := Lookup(c.name, c.version); got != c.want {
			t.Errorf("Lookup(%q, %d) = %#x, want %#x", c.name, c.version, got, c.want)
		}
	}
}

func TestUnknownFunctionIsNeverPure(t *testing.T) {
	if Lookup("f", Newest).PureExcept(Impure) {
		t.Error("an unknown function is accepted")
	}
}
