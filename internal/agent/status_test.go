package agent

import (
	"math"
	"testing"
	"time"
)

// A follower that waits for disk space must not report a lag of 0. Otherwise load balancers would
// keep sending clients to it.
func TestStatusShowsLagEvenIfMySQLReportsNone(t *testing.T) {
	for _, c := range []struct{ reported, observed, want time.Duration }{
		{0, time.Minute, time.Minute},
		{0, time.Second, 0},
		{0, math.MaxInt64, 0},
		{time.Hour, time.Minute, time.Hour},
	} {
		if got := lagOf(c.reported, c.observed); got != c.want {
			t.Errorf("reported %v, observed %v: %v", c.reported, c.observed, got)
		}
	}
}
