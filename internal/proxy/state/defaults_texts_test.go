package state

import (
	"strings"
	"testing"
)

func TestOnlyReadsDefaultsChecksTheWholeText(t *testing.T) {
	d, err := parseDefaults(defaultVariables, make([]byte, len(defaultVariables)-1))
	if err != nil {
		t.Fatal(err)
	}
	text := beginComparison + d.condition + ")"
	for text, want := range map[string]bool{
		text:                            true,
		text + ", time_zone = '+01:00'": false,
		text + "; DROP TABLE t":         false,
		strings.Replace(text, "@@time_zone", "f()", 1): false,
	} {
		if OnlyReadsDefaults(text) != want {
			t.Errorf("want %v for %s", want, text)
		}
	}
}
