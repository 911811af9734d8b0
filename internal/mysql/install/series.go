package install

import (
	"context"
	"fmt"
	"slices"
)

// longTerm lists the long-term support (LTS) series, in ascending order.
var longTerm = []string{"8.4", "9.7"}

// Series returns the series of a release, such as 9.7 for 9.7.4, or "" if it cannot be parsed.
func Series(release string) string {
	var v Version
	if !v.series(release) {
		return ""
	}
	return v.Series()
}

// NewerSeries reports whether release a, such as 9.7.4, belongs to a later series than release b.
// MySQL does not run on data that a later series has opened, and supports replication only from
// earlier to later series. The result is false if either release cannot be parsed.
func NewerSeries(a, b string) bool {
	if a == b { // fast path for the common case; nodes call this ten times a second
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

// CheckUpgrade returns an error if an upgrade would skip an LTS series. Each argument is a release
// or a series. See "Upgrade Paths" in the MySQL manual.
func CheckUpgrade(from, to string) error {
	for _, lts := range longTerm {
		if NewerSeries(lts, from) && NewerSeries(to, lts) {
			//nolint:staticcheck // starts with a proper name
			return fmt.Errorf("MySQL does not support an upgrade from %s to %s without the LTS series %s in between", Series(from), Series(to), lts)
		}
	}
	return nil
}

// FindPreferred is like Find, but prefers installations of the given series, in that order. Empty
// strings in the list are ignored.
func FindPreferred(ctx context.Context, o Options, series ...string) (Install, error) {
	series = slices.DeleteFunc(slices.Clone(series), func(s string) bool { return s == "" })
	return findBest(ctx, o, func(v Version) int {
		if rank := slices.Index(series, v.Series()); rank >= 0 {
			return rank
		}
		return len(series)
	})
}

// FindUpgrade returns the MySQL installation to which the given release should be upgraded. It
// selects the latest installed series to which MySQL supports a direct upgrade. If later series are
// installed, but each of them would skip an LTS series, FindUpgrade still returns one of them, and
// the caller must refuse the upgrade (see CheckUpgrade). If no later series is installed,
// FindUpgrade behaves like Find.
func FindUpgrade(ctx context.Context, o Options, from string) (Install, error) {
	const last = 1 << 30 // greater than the numeric value of any series
	return findBest(ctx, o, func(v Version) int {
		switch {
		case !NewerSeries(v.Release(), from):
			return last + 1
		case CheckUpgrade(from, v.Release()) != nil:
			return last
		}
		return last - (v.Major<<16 + v.Minor)
	})
}
