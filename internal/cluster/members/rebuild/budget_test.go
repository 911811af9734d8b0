package rebuild

import (
	"slices"
	"testing"
	"time"
)

func TestRebuildsThatDoNotHelpAreDelayed(t *testing.T) {
	for name, c := range map[string]struct{ extra, free int }{
		"refused clones": {costOfCompletion + costOfRefusal, 3}, "verified clones": {costOfCompletion, 5}, "failed clones": {0, 9},
	} {
		var b budget
		now := time.Now()
		want := append(make([]int, c.free), 1, 2, 4, 8, 16, 32, 60, 60)
		for round := range 2 {
			var waits []int
			for range want {
				minutes := 0
				for ; b.admit(now) != nil; minutes++ {
					now = now.Add(time.Minute)
				}
				waits = append(waits, minutes)
				now = now.Add(5 * time.Hour) // the duration of a clone does not renew the budget
				b.attempt(now)
				b.add(c.extra, now)
			}
			if !slices.Equal(waits, want) {
				t.Errorf("%s, round %d: waits of %v minutes, want %v", name, round, waits, want)
			}
			now = now.Add(maxDelay + budgetRenewal + time.Second)
		}
	}
}
