package peers

import (
	"testing"
	"time"
)

// A restarted peer announces how long it stays out of elections. A peer of an older release does
// not, and is assumed to stay out for one lease period.
func TestRestartedPeerIsNotElectableForOneLeaseByDefault(t *testing.T) {
	const lease = 10 * time.Second
	table, now := NewTable(), time.Unix(0, 0)
	for i, c := range []struct {
		boot      string
		announced *time.Duration
		want      time.Duration // the expected result one second after the announcement
	}{
		{"old", nil, 9*time.Second + barredMargin},
		{"old", nil, 8*time.Second + barredMargin},
		{"old, restarted", nil, 9*time.Second + barredMargin},
		{"new", new(time.Minute), 59*time.Second + barredMargin},
		{"new", new(time.Duration), 0},
	} {
		table.Put(2, Announcement{Boot: c.boot, Seq: uint64(i), ElectableIn: c.announced}, now)
		now = now.Add(time.Second)
		if got := table.ElectableIn(2, lease, now); got != c.want {
			t.Errorf("announcement %d: barred for %v, want %v", i, got, c.want)
		}
	}
}
