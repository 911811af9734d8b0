package consistency

import (
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/platform/retry"
)

// freeRechecks is how many consecutive rechecks may find differences again before the next one is delayed.
const freeRechecks = 8

// recheckBudget delays repairs that do not last, because each recheck reads a whole table on all members.
type recheckBudget struct {
	failed    int
	notBefore time.Time
}

// note records the end of a recheck.
func (b *recheckBudget) note(passed bool, now time.Time) {
	if passed {
		*b = recheckBudget{}
		return
	}
	b.failed++
	if b.failed >= freeRechecks {
		backoff := retry.Backoff{Min: 10 * time.Second, Max: time.Hour}
		b.notBefore = now.Add(backoff.Delay(b.failed - freeRechecks))
	}
}

// admit returns an error while the next recheck must wait.
func (b *recheckBudget) admit(now time.Time) error {
	if left := b.notBefore.Sub(now); left > 0 {
		return fmt.Errorf("rows have differed again after %d repairs, so the next one is in %v; check the memory and disks of this member and the master",
			b.failed, left.Round(time.Second))
	}
	return nil
}
