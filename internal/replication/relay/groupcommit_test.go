package relay

import (
	"slices"
	"testing"
	"time"
)

// simulateGroups runs writers in a closed loop, and returns the mean size of the groups and the mean wait.
// Their work is serial, as on one busy CPU. With locked, the next one also waits for the previous commit.
func simulateGroups(writers int, saturated, locked bool) (size float64, wait time.Duration) {
	const work, commits = 500 * time.Microsecond, 20_000
	g := groupCommit{saturated: func() bool { return saturated }, spacing: 6 * time.Millisecond}
	now, groups := time.Unix(1, 0), 0
	var group []time.Time
	for i := range commits {
		now = now.Add(work)
		g.noteWriter(uint32(i % writers))
		group = append(group, now)
		until, waits := g.wait(now, len(group))
		if waits && !locked && len(group) < writers && now.Add(work).Before(until) {
			continue
		}
		if waits {
			now = until
		}
		g.propose(now, len(group))
		for _, arrived := range group {
			wait += now.Sub(arrived)
		}
		group, groups = slices.Delete(group, 0, len(group)), groups+1
	}
	return commits / float64(groups), wait / commits
}

func TestCommitsWaitOnlyIfThatSavesCPUTime(t *testing.T) {
	for name, c := range map[string]struct {
		writers           int
		saturated, locked bool
		minSize           float64
		maxWait           time.Duration
	}{
		"many writers":    {64, true, false, 10, 4 * time.Millisecond},
		"16 writers":      {16, true, false, 4, 2 * time.Millisecond},
		"an idle CPU":     {64, false, false, 1, 0},
		"three writers":   {3, true, false, 1, 0},
		"one row for all": {64, true, true, 1, 50 * time.Microsecond},
	} {
		if size, wait := simulateGroups(c.writers, c.saturated, c.locked); size < c.minSize || wait > c.maxWait {
			t.Errorf("%s: groups of %.1f wait for %v", name, size, wait)
		}
	}
}
