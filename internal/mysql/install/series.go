package install

import "fmt"

// NewerSeries reports whether a release, such as 9.7.4, is of a later series than another one. MySQL
// does not run on data that a later series has opened, and promises to replicate from an earlier
// series only. It is false if one of them cannot be read.
func NewerSeries(a, b string) bool {
	if a == b { // so it is nearly always, and nodes ask ten times a second
		return false
	}
	var x, y Version
	if !x.series(a) || !y.series(b) {
		return false
	}
	return x != y && x.AtLeast(y.Major, y.Minor)
}

func (v *Version) series(release string) bool {
	n, err := fmt.Sscanf(release, "%d.%d", &v.Major, &v.Minor)
	return n == 2 && err == nil
}
