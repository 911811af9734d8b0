package install

import "testing"

func TestSeriesComparisonIgnoresPatchLevel(t *testing.T) {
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

func TestUpgradeMustNotSkipAnLTSSeries(t *testing.T) {
	for path, supported := range map[[2]string]bool{
		{"8.4.2", "9.7.4"}: true, {"8.4.2", "9.5.0"}: true, {"9.1.0", "9.6.0"}: true, {"9.7", "26.7.0"}: true, {"9.7.1", "9.7.4"}: true,
		{"8.4.2", "26.7.0"}: false, {"9.6.0", "10.0"}: false, {"8.0.33", "9.7.4"}: false,
	} {
		if err := CheckUpgrade(path[0], path[1]); (err == nil) != supported {
			t.Errorf("%v: %v", path, err)
		}
	}
}
