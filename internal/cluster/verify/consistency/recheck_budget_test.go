package consistency

import (
	"testing"
	"time"
)

func TestRepairsThatDoNotLastAreDelayed(t *testing.T) {
	var b recheckBudget
	now, rechecks := time.Now(), 0
	for range 3600 {
		now = now.Add(time.Second)
		if b.admit(now) == nil {
			b.note(false, now)
			rechecks++
		}
	}
	if rechecks <= freeRechecks || rechecks > freeRechecks+10 {
		t.Errorf("%d rechecks in an hour", rechecks)
	}
	b.note(true, now)
	if err := b.admit(now); err != nil {
		t.Error(err)
	}
}
