package catalog

import "testing"

func TestUnknownTableSizeEstimateIsParsedAsZero(t *testing.T) {
	for text, want := range map[string]int64{"": 0, "4294967295": 0, "18446744073709551615": 0, "4294967296": 1 << 32} {
		if got := parseEstimate(text); got != want {
			t.Errorf("%q: %d, want %d", text, got, want)
		}
	}
}
