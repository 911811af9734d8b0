package rebuild

import (
	"fmt"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/platform/hint"
)

// The costs of attempts to replace a node's data. The budget allows three clones that differ from the master,
// five that match it, or nine that break off.
const (
	costOfAttempt    = 1 // a clone has begun to transfer data, or the data was set aside
	costOfCompletion = 1 // in addition, for a complete clone
	costOfRefusal    = 1 // in addition, if it has failed verification
	freeCost         = 9

	// Beyond the budget, the delay doubles with each attempt from firstDelay to maxDelay.
	firstDelay = time.Minute
	maxDelay   = time.Hour
	// budgetRenewal is how long the node must do without an attempt to get its whole budget back.
	budgetRenewal = time.Hour
)

// budget delays rebuilds that do not help. Each one burdens a donor, and can leave a copy of the old data on the
// disk. It is safe for concurrent use.
type budget struct {
	mu       sync.Mutex
	spent    int
	attempts int
	delayed  int // the attempts that have begun beyond the budget
	last     time.Time
}

// attempt records an attempt that has ended.
func (b *budget) attempt(now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.spent >= freeCost {
		b.delayed++
	}
	b.attempts++
	b.spent += costOfAttempt
	b.last = now
}

// add charges a further cost to the last attempt.
func (b *budget) add(cost int, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.spent += cost
	b.last = now
}

// admit returns an error while the next attempt must wait. It does not block.
func (b *budget) admit(now time.Time) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	next := b.last
	if b.spent >= freeCost {
		next = next.Add(min(maxDelay, firstDelay<<min(b.delayed, 10)))
	}
	if now.Before(next) {
		return hint.Add(fmt.Errorf("%d attempts to replace the data have not helped; the next one is in %v", b.attempts, next.Sub(now).Round(time.Second)),
			"see 'phxsql why' and the node's log, and check the memory and disks of this machine; "+
				"'phxsql check-consistency' compares the serving members; a restart of the node ends the wait")
	}
	if now.Sub(next) > budgetRenewal {
		b.spent = 0
		b.attempts, b.delayed = 0, 0
	}
	return nil
}
