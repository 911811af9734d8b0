package defects

import "testing"

func TestOnlyCurrentLTSReleasesAreNotOutdated(t *testing.T) {
	for release, want := range map[string]bool{"8.4.2": true, "8.4.12": false, "9.6.0": true, "9.7.2": true, "9.7.4": false, "9.7.10": false, "26.7.0": true} {
		if got := Outdated("MySQL", release); (got != "") != want {
			t.Errorf("%s: %q", release, got)
		}
	}
}

func TestPerconaServerHasItsOwnCurrentReleases(t *testing.T) {
	for release, want := range map[string]bool{"8.4.2": true, "9.7.1": true, "9.7.2": false, "9.6.0": true} {
		if got := Outdated("Percona Server", release); (got != "") != want {
			t.Errorf("%s: %q", release, got)
		}
	}
}
