package install

import "testing"

func TestNewerSeries(t *testing.T) {
	for _, c := range []struct {
		a, b string
		want bool
	}{
		{"9.7.4-2", "9.5.0", true}, {"9.5.0", "9.7.4", false}, {"9.7.5", "9.7.4", false}, {"9.0.1", "8.4.2", true}, {"8.4.2", "9.0.1", false},
		{"10.1.0", "9.9.9", true}, {"", "9.7.4", false}, {"9.7.4", "", false},
	} {
		if got := NewerSeries(c.a, c.b); got != c.want {
			t.Errorf("%q is newer than %q: %v", c.a, c.b, got)
		}
	}
}
