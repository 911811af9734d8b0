package sqltext

import "testing"

func TestParseVersion(t *testing.T) {
	for text, want := range map[string]int{
		"9.7.4": 90704, "8.4.11-log": 80411, "8.0.36-0ubuntu0.22.04.1": 80036, "5.7.44\x00\x00": 50744, "26.10.0": 261000,
		"": 0, "9": 0, "9.7": 0, "9.7.": 0, "9.7.x": 0, "9.x.4": 0, "v9.7.4": 0,
	} {
		if got := ParseVersion(text); got != want {
			t.Errorf("ParseVersion(%q) = %d, want %d", text, got, want)
		}
	}
}
