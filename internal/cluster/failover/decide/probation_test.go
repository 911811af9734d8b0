package decide

import (
	"testing"
	"time"
)

// A member that has recovered from a failure has a lower election priority for a probation period.
// The period doubles with each further failure, and returns to its initial length after a long time
// without failures.
func TestProbationPeriodDoublesWithRepeatedFailures(t *testing.T) {
	var p Probation
	now := time.Minute
	if left := p.Note(now, true); left != 0 {
		t.Errorf("a member that was always healthy is on probation for %v", left)
	}
	want := FirstProbation
	for range 12 {
		if left := p.Note(now, false); left != want {
			t.Fatalf("occurrence %d: probation of %v, not %v", p.Times, left, want)
		}
		now += time.Hour // time spent unfit does not count toward the probation
		if left := p.Note(now, false); left != want {
			t.Fatalf("the probation elapses while the member is unfit: %v left", left)
		}
		if left := p.Note(now+want-1, true); left != 1 {
			t.Fatalf("%v left, a moment before the end", left)
		}
		now += want
		if left := p.Note(now, true); left != 0 {
			t.Fatalf("%v left after the end", left)
		}
		want = min(2*want, LongestProbation)
	}
	now += forgetAfter
	p.Note(now, true)
	if left := p.Note(now, false); left != FirstProbation {
		t.Errorf("after a long time without trouble the probation is %v", left)
	}
}
