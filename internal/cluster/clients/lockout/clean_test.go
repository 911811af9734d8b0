package lockout

import (
	"testing"
	"time"
)

func TestCheckIsRepeatedIfReportsMayHaveBeenMissed(t *testing.T) {
	now := time.Now()
	for name, c := range map[string]struct {
		since              time.Time
		connected, current bool
	}{
		"after a restart":         {time.Time{}, true, false},
		"while connected":         {now.Add(-10 * time.Second), true, true},
		"after a disconnect":      {now.Add(-10 * time.Second), false, false},
		"directly after a check":  {now.Add(-time.Millisecond), false, true},
		"long after the last one": {now.Add(-time.Hour), true, false},
	} {
		if got := isCurrent(c.since, now, func(time.Time) bool { return c.connected }); got != c.current {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
